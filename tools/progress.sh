# SPDX-License-Identifier: GPL-2.0-or-later
# Progress lines for tools/demo and tests/run, which read this file. They set `began` to their start, in seconds since 1970.
# shellcheck shell=bash disable=SC2154

say() { echo "[$((EPOCHSECONDS - began)) s] $*"; }

# start_ticker COMMAND...: says every 20 s what the command prints, until the next call, stop_ticker, or the script's end.
start_ticker() {
	stop_ticker
	while sleep 20 >/dev/null 2>&1 && kill -0 $$ 2>/dev/null; do say "... $("$@")"; done &
	ticker=$!
	disown
}

# After SIGTERM, a ticker that has only just started would run the script's EXIT trap.
stop_ticker() {
	[ -z "$ticker" ] || kill -KILL "$ticker" 2>/dev/null || true
	ticker=
}
ticker=

# build_progress LOG: how far ninja has come.
build_progress() { echo "building $(grep -so '^\[[0-9/]*\]' "$1" | tail -n 1)"; }
