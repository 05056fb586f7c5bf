# SPDX-License-Identifier: GPL-2.0-or-later
# The ring `long` of tests/run, which reads this file. Each part is a ring "long-PART", whose reports begin with that name.
# shellcheck shell=bash disable=SC2154,SC2034 # it shares its variables with tests/run

long_parts=(netns kernel docker unit tsan churn no-nat stock package systems weeks)

ring_long-netns() { in_parts netns long-netns 4 -m 'long or random' tests/netns; }

# Three databases and their writers need a whole processor, so the guests of test_failover.py do not share one.
ring_long-kernel() {
	local failovers=tests/kernel/test_failover.py
	in_parts kernel long-kernel 3 -m 'long or random' --ignore $failovers tests/kernel
	local status=$?
	in_parts kernel long-kernel-failover 2 -m 'long or random' $failovers && return $status
}

with_new_docker() { VIPD_DOCKER=$VIPD_NEW_DOCKER VIPD_COMPOSE=$VIPD_NEW_COMPOSE "$@"; }

# A Docker that does not start only skips its scenarios. So this part also fails if none has passed.
ring_long-docker() {
	[ -n "$VIPD_NEW_DOCKER" ] || { note_skip long-docker "the newer Docker" "tests/lib/get_program new_docker has failed"; return; }
	with_new_docker in_parts netns long-docker-netns 2 -m docker tests/netns
	local status=$?
	with_new_docker in_parts kernel long-docker-kernel 1 -m docker tests/kernel || status=$?
	[ -n "$pattern" ] || grep -qE '[0-9]+ passed' "$results"/long-docker-netns-?.log || status=2
	return $status
}

ring_long-unit() {
	run_meson_tests build long-unit-random --suite random
	local status=$?
	run_asan_tests long-unit-asan --suite long && return $status
}

ring_long-tsan() { sanitized_scenarios tsan long-tsan; }

ring_long-churn() {
	selects tests/churn || return 0
	build_for_scenarios asan && VIPD_CHURN_SECONDS=${VIPD_CHURN_SECONDS-600} in_parts asan long-churn 1 tests/churn
}

ring_long-no-nat() { in_parts no-nat long-no-nat 1 -m quick tests/kernel; }

# A guest with NAT runs all these scenarios, so QEMU gets only the main ones.
ring_long-stock() {
	local marks='stock or not long'
	tools/guest --has-nat || marks='long or random'
	in_parts stock long-stock 1 -m "$marks" tests/kernel/test_stock*.py tests/kernel/test_crash.py
}

# The parts after it use the same packages.
ring_long-package() { package_scenarios long-package long --check; }

ring_long-systems() { in_parts host long-systems 2 --ignore tests/systems/test_week.py tests/systems; }

ring_long-weeks() { in_parts host long-weeks 2 tests/systems/test_week.py; }

# kept_folder: where the results of this tree stay. Variables such as VIPD_SEED make another run of it.
kept_folder() {
	echo "build/long/$({
		tests/lib/tree_files --id
		tools/guest --has-nat && tools/guest --which
		env | grep ^VIPD_ | grep -v ^VIPD_LONG= | sort
	} | sha256sum | cut -c 1-12)"
}

keep_part() {
	[ -z "$pattern" ] || return 0
	rm -rf "${kept:?}/$1"
	mkdir -p "$kept/$1"
	cp "$results/$1"* "$kept/$1"
}

# run_parts PART...: one after the other, without those that have passed with this tree.
run_parts() {
	local ring
	for ring in "${@/#/long-}"; do
		wants "$ring" || continue
		if [ -z "$pattern" ] && "$python" tests/lib/tally.py "$kept/$ring" '' "$ring" >/dev/null; then
			cp "$kept/$ring"/* "$results"
			remark "$ring has passed in an earlier run. To repeat it: rm -r $kept/$ring"
		else
			run_rings "$ring"
			keep_part "$ring"
		fi
	done
}

# A run that goes on has the seed with which it began.
choose_seed() {
	local seed=${VIPD_SEED:-$((SRANDOM >> 1))} # tests count up from it, in 32 bits
	[ -z "$pattern" ] || { echo "$seed"; return; }
	mkdir -p "$kept"
	[ -s "$kept/seed" ] || echo "$seed" >"$kept/seed"
	cat "$kept/seed"
}

# once_more PLACE...: the second tries of these parts, while nothing else runs.
once_more() {
	local place
	for place in "$@"; do
		wants "long-$place" && again "$place" "long-$place" && keep_part "long-$place"
	done
}

docker_once_more() {
	local place
	for place in netns kernel; do
		wants long-docker && with_new_docker again $place long-docker-$place && keep_part long-docker
	done
}

# Parts that wait run beside those that compute. Guests have a high priority, so they would starve the part `netns`.
# Each guest of the last two parts needs a processor of its own.
run_long() {
	local -x VIPD_SEED=$1
	remark "To repeat the random tests: VIPD_SEED=$VIPD_SEED tests/run long"
	say "Ring long, with VIPD_SEED=$VIPD_SEED"
	side_by_side 'run_parts netns kernel'
	once_more netns kernel
	side_by_side 'run_parts docker'
	docker_once_more
	side_by_side 'run_parts unit tsan churn' 'run_parts package no-nat stock'
	once_more tsan no-nat stock
	side_by_side 'run_parts systems weeks'
}
