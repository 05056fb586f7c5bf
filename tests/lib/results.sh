# SPDX-License-Identifier: GPL-2.0-or-later
# The results folder of tests/run, which reads this file. The folder may also have files of the user.
# shellcheck shell=bash

# result_files DIR: lists what has the name of a result, with a NUL after each.
result_files() {
	local ring='(long-)?(lint|unit|asan|tsan|netns|kernel|stock|no-nat|package|platforms|churn|systems|weeks)'
	local part='-([1-4]|again|runner|sim|random|asan|netns|churn|programs|skipped)'
	local names="$ring($part)*\.(xml|log|status)|(build(-[at]san)?|meson-setup|guest-build|prepare|programs|old)\.log"
	names+='|programs\.paths|remarks|failures|page-[a-z0-9-]+\.png|week-(files|mesos)-[0-9]+'
	find "$1" -mindepth 1 -maxdepth 1 -regextype posix-extended -regex ".*/($names)" -print0
}

# clear_results DIR: removes the results of the last run. Fails, and removes nothing, if a file of the user has such a name.
clear_results() {
	local files mark=$1/.vipd-test-results
	mapfile -d '' files < <(result_files "$1")
	# Releases up to 0.7.0 leave no mark, but always these two logs.
	if [[ ${#files[@]} -gt 0 && ! -e $mark && ! (-e $1/programs.log && -e $1/build.log) ]]; then
		echo "tests/run: the results would replace ${files[0]}; move it, or name another folder with --results" >&2
		return 1
	fi
	rm -rf -- "${files[@]}" && touch "$mark"
}
