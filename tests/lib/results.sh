# SPDX-License-Identifier: GPL-2.0-or-later
# The results folder of tests/run, which reads this file. The folder may also have files of the user.
# shellcheck shell=bash

# result_files DIR: lists what has the name of a result, with a NUL after each.
result_files() {
	local ring='(long-)?(lint|unit|asan|tsan|netns|kernel|stock|no-nat|package|platforms|churn|systems|weeks)'
	local part='-([1-4]|again|runner|sim|random|asan|netns|churn|programs|skipped)'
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
		# Releases up to 0.7.0 leave no mark, but always these two logs.
		[[ -e $1/$mark || (-e $1/programs.log && -e $1/build.log) ]]
	fi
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
