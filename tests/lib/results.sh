# SPDX-License-Identifier: GPL-2.0-or-later
# The results folder of tests/run, which reads this file. The folder may also have files of the user.
# shellcheck shell=bash

# result_files DIR: lists what has the name of a result, with a NUL after each.
result_files() {
	local ring='(long-)?(lint|unit|asan|tsan|netns|kernel|stock|no-nat|package|platforms|churn|docker|systems|weeks)'
	local part='-([1-4]|again|runner|sim|random|asan|netns|kernel|failover|churn|programs|skipped)'
	local names="$ring($part)*\.(xml|log|status)|(build(-[at]san)?|meson-setup|guest-build|prepare|programs|old)\.log"
	names+='|programs\.paths|remarks|failures|page-[a-z0-9-]+\.png|week-(files|mesos)-[0-9]+'
	find "$1" -mindepth 1 -maxdepth 1 -regextype posix-extended -regex ".*/($names)" -printf '%f\0'
}

# The mark of a folder that has had a run. It lists that run's files, or is empty if the run did not reach its end.
mark=.vipd-test-results

list_results() { result_files "$1" >"$1/$mark"; } # DIR

is_result() { # DIR NAME
	if [ -s "$1/$mark" ]; then
		grep -qzxF -- "$2" "$1/$mark"
	else
		[ -e "$1/$mark" ]
	fi
}

# A line on which pytest prints one sign for each finished test.
pytest_signs='^[.sxFE]+( +\[ *[0-9]+%\])?$'

# count_finished DIR RING: how many tests of pytest and Meson have ended, by the logs of the ring and of its parts.
count_finished() {
	grep -ahs '' "$1/$2".log "$1/$2"-*.log | signs=$pytest_signs awk '
		$0 ~ ENVIRON["signs"] { n += length($1) }
		/^ *[0-9]+\/[0-9]+ .* (OK|SKIP|FAIL|ERROR|TIMEOUT) / { n++ }
		END { print n + 0 }'
}

# clear_results DIR: removes the results of the last run. Fails, and removes nothing, if a file of the user has such a name.
clear_results() {
	local files name
	mapfile -d '' files < <(result_files "$1")
	for name in "${files[@]}"; do
		is_result "$1" "$name" && continue
		echo "tests/run: the results would replace $1/$name; move it, or name another folder with --results" >&2
		return 1
	done
	(cd "$1" && rm -rf -- "${files[@]}" && : >"$mark")
}
