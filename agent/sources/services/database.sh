#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
#
# The checks of databases that come with vipd, except that of Patroni. vipd feeds this script to sh for each attempt. It ends
# with one of the answers of attempt.h. database_input.c sets:
#
#   check, file   the check's name and its file
#   set_KEY       each line of that file
#   host, port    where to ask
#   address       the backend's, as clients use it
#   other_port    not empty: clients use another port than the check, such as that of a pooler
#   own           not empty: the server is a process of this host
#   elsewhere     not empty: the backend has `address`
#   primary       not empty: the service has `primary`; else it is a name for reads
#   session       not empty: do not check, but run this client for a session (session.h)
#
# A check prints one report of lines KEY=VALUE. Each is optional:
#
#   run=TEXT        changes with each start of the server, and only then
#   system=NUMBER   a primary shares it with its standbys, and with no database that was made anew
#   position=TEXT   the part of the server's reply that says how far its data has come (position.h)
#   slots=full      the server has reached its limit for all users
#   durable=no      a master with replicas would lose data in a crash
#   history=TEXT    the id of a master's stream of writes, and
#   parent=TEXT     that of the master whose replica it was before
#   deposed=yes     Sentinel names another master, which was promoted from this one's replicas
#   why=TEXT        why it does not pass, in up to 119 bytes. This comes last, since a client's error may have several lines
#
# With "passes" and "standby", a check then tells its evidence (evidence.h). That must have all values on which the answer
# depends: vipd does not run the check again while they stay the same.
#
# Passwords go to the clients by the environment. Some servers translate their errors, so only codes decide
# the answer.
# shellcheck disable=SC2154 # the variables above
# shellcheck disable=SC2317 # checks, sessions and evidence are called by name

say() { printf '%s\n' "$*"; }
# report KEY VALUE
report() { [ -z "$2" ] || say "$1=$2"; }
passes() { $evidence; exit 0; }
broken() { report why "$*"; exit 1; }
unsure() { report why "$*"; exit 75; }
# The server may serve its clients all the same. The first words are DATABASE_NO_LOGIN of database.h.
no_login() { unsure "no login: $*"; }
standby() { report why "$*"; $evidence; exit 76; }
detached() { report why "$*"; exit 176; }
# A standby that must serve no reads, even while there is no primary.
unreadable() { if [ -n "$primary" ]; then detached "$@"; else broken "$@"; fi; }
# A pooler may serve new clients although its server is full.
tell_full() { [ -n "$other_port" ] || report slots full; }
# tell_evidence CLIENT QUESTION END KEYS REPLY [USED LIMIT]: a check sets $evidence to a function that calls this for each question.
# CLIENT is the end of the name of a function session_..., and its arguments. USED and LIMIT mark the numbers of connection
# slots in a session's replies. As in tell_full, these do not count behind a pooler.
tell_evidence() {
	[ -z "$other_port" ] || set -- "$1" "$2" "$3" "$4" "$5"
	printf '\000%s' "$1" "$2" "$3" "$4" "$6" "$7" "$5"
}
evidence=

newline='
'

# find_client PACKAGE NAME...: sets $client to the first that exists.
find_client() {
	package=$1
	shift
	for client; do
		command -v "$client" >/dev/null && return
	done
	broken "the check needs ${client##*/}: apt install $package"
}

# find_socket PATTERN: sets $socket to the server's Unix socket, if the check is to log in there as root. The kernel's list
# has no stale socket, and none of a container.
find_socket() {
	[ -n "$own" ] && [ -z "$set_user$set_password" ] && socket=$(grep -Eom 1 " ($1)\$" /proc/net/unix) && socket=${socket# }
}

uses_tls() { [ -n "$set_tls$set_tls_ca$set_tls_cert" ]; }

# ---- PostgreSQL ----

# psql does not show the code of a refused login. But in every language, only the errors about a login name the user.
postgres_refused() {
	why=${1%%"$newline"*}
	why=${why#psql: error: }
	why=${why#'psql:<stdin>:'*: }
	why=${why#connection to server * failed: }
	why=${why#*:  }
	"${client%psql}pg_isready" -qt 0 || broken "$PGHOST port $port: $why"
	# A pooler answers pg_isready and logins itself. Its errors, and those of psql, are in English.
	case $1 in
	*server_login_retry* | *'pgbouncer cannot connect'* | *'connection to server was lost'*)
		broken "the connection leads to no PostgreSQL: $why" ;;
	esac
	case " $why " in
	*'too many clients already'* | *'remaining connection slots are reserved'* | *'(max_client_conn)'*)
		tell_full
		unsure "$why" ;;
	*'no password supplied'*) no_login "role $PGUSER needs a password: set user and password in $file" ;;
	*pg_hba.conf*) no_login "allow it in pg_hba.conf: role $PGUSER, database $PGDATABASE, server at $PGHOST" ;;
	*[!a-zA-Z]"$PGUSER"[!a-zA-Z]* | *'authentication failed'*) ;;
	*) unsure "$why" ;;
	esac
	[ -z "$socket" ] || no_login "run on the primary: sudo -u postgres createuser -g pg_read_all_stats root ($why)"
	no_login "$why; see $file"
}

# From PostgreSQL 19 on, a WAL receiver has a row before it is connected. Without pg_read_all_stats its status is null.
postgres_connected="exists (select from pg_stat_wal_receiver where status is distinct from 'connecting')"
# A receiver that the primary turns away is connected for a moment at each try.
# One that waits on a timeline which has forked off has received less than the server already had. A restarted standby
# of an idle primary looks the same, except in latest_end_lsn. To read that needs pg_read_all_stats. It also shows a standby
# that is ahead of a restored primary. The position is no evidence.
postgres_role="select format('wal_position:%s,%s',
	case when pg_is_in_recovery() then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end - '0/0',
	extract(epoch from pg_postmaster_start_time())), case
	when not pg_is_in_recovery() then 'primary'
	when pg_last_wal_receive_lsn() is null and current_setting('restore_command', true) <> '' then 'standby'
	when not $postgres_connected then 'detached'
	when pg_sleep(0.05) is null then null
	when $postgres_connected and pg_last_wal_replay_lsn() <= coalesce((select latest_end_lsn from pg_stat_wal_receiver),
		pg_last_wal_receive_lsn()) then 'standby'
	else 'detached' end"
# The identifier changes only with a restart, so it is no part of the evidence. The question for the right keeps refusals out of
# the server's log.
postgres_system="select 'select ''system='' || system_identifier from pg_control_system()'
	where has_function_privilege(to_regprocedure('pg_control_system()'), 'execute') \\gexec"

prepare_postgres() {
	# Debian's /usr/bin/psql is a Perl script that takes ten times as long.
	set +f
	find_client postgresql-client /usr/lib/postgresql/*/bin/psql /usr/pgsql-*/bin/psql psql
	set -f
	export PGHOST="$host" PGPORT="$port" PGUSER="${set_user:-vipd}" PGPASSWORD="$set_password" \
		PGDATABASE="${set_database:-postgres}" PGAPPNAME=vipd PGGSSENCMODE=disable
	if find_socket "(/var)?/run/postgresql/\.s\.PGSQL\.$port"; then
		PGHOST=${socket%/*} PGUSER=root
	fi
}

# A command that drops, renames or copies a database locks it, and fails if other sessions stay there for 5 s. So psql quits
# when it sees such a lock. Reading pg_locks takes locks itself, so psql asks in every third round, after it has printed the
# role. An error here keeps the session. The question for the rights keeps refusals out of the server's log.
postgres_make_way="\\if :third
	\\set ON_ERROR_STOP off
	select has_table_privilege('pg_locks', 'select') and has_table_privilege('pg_database', 'select')
		and has_function_privilege('pg_lock_status()', 'execute') as may_ask \\gset
	\\if :may_ask
		select exists (select from pg_locks where locktype = 'object' and classid = 'pg_database'::regclass
			and objid = (select oid from pg_database where datname = current_database())
			and mode in ('AccessExclusiveLock', 'ShareLock')) as locked \\gset
	\\endif
	\\if :locked \\quit \\endif
	\\set ON_ERROR_STOP on
\\endif
\\set last :third \\set third :second \\set second :first \\set first :last"

# In every third round, psql counts the slots of ordinary users; the next replies begin with the result. Without
# pg_read_all_stats, parallel workers look like clients. A superuser's login must not look as if vipd had a reserved slot.
postgres_count_slots="\\if :first
	\\set ON_ERROR_STOP off
	select has_table_privilege('pg_stat_activity', 'select')
		and has_function_privilege('pg_stat_get_activity(int)', 'execute') as may_count \\gset
	\\if :may_count
		select format('used:%s,limit:%s,', least(used, most), most) as slots
		from (select count(*) as used from pg_stat_activity
				where coalesce(backend_type = 'client backend', datid is not null and usesysid is not null)) as a,
			(select current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
				- coalesce(current_setting('reserved_connections', true)::int, 0) as most) as b \\gset
	\\endif
	\\set ON_ERROR_STOP on
\\endif"

session_postgres() {
	prepare_postgres
	exec "$client" -XAtw -v ON_ERROR_STOP=1 -v first=on -v second=off -v third=off -v may_ask=off -v locked=off \
		-v may_count=off -v slots=, 2>/dev/null
}

postgres_evidence() {
	tell_evidence postgres "\\echo -n :slots$newline$postgres_role;$newline$postgres_count_slots$newline$postgres_make_way" \
		"$newline" "$row" "$row" used: limit:
}

check_postgres() {
	prepare_postgres
	evidence=postgres_evidence
	# A server in crash recovery accepts no connections.
	said=$(say "$postgres_system" | "$client" -XAtw -f - -c "$postgres_role" 2>&1)
	row=${said##*"$newline"} system=
	case $newline$said in *"${newline}system="*) system=${said#*system=} && said=${system#*"$newline"} ;; esac
	case $row in
	wal_position:*,[0-9]*\|*)
		position=${row%%,*} row=${row#*,}
		report run "${row%|*}" && report system "${system%%"$newline"*}" && report position "$position" ;;
	esac
	case ${row#*|} in
	primary) passes ;;
	standby) standby 'PostgreSQL is a standby' ;;
	detached) detached 'PostgreSQL is a standby, but receives nothing; its log says why' ;;
	esac
	postgres_refused "$said"
}

# ---- Redis and Valkey ----

# exec_redis_cli USER PASSWORD TIME ARGUMENT...
exec_redis_cli() {
	user=$1 password=$2 limit=$3
	shift 3
	[ -z "$password" ] || export REDISCLI_AUTH="$password"
	if uses_tls; then
		if [ -n "$set_tls_ca" ]; then set -- --cacert "$set_tls_ca" "$@"; else set -- --insecure "$@"; fi
		set -- --tls ${set_tls_cert:+--cert "$set_tls_cert"} ${set_tls_key:+--key "$set_tls_key"} "$@"
	fi
	set -- "$client" ${user:+--user "$user"} "$@"
	[ -z "$limit" ] || set -- timeout --foreground "$limit" "$@"
	exec "$@"
}

# redis_cli USER PASSWORD TIME ARGUMENT...: an error about AUTH may quote the password, so it is cut short. Of INFO only the
# lines that count are left, because sh is slow with long texts.
redis_cli() {
	exec_redis_cli "$@" 2>&1 | sed -E -e 's/.*(max number of clients).*/\1/' -e 's/.*(AUTH failed).*/\1/' -e 's/\r$//' \
		-e '/^(run_id|loading|aof_enabled|role|connected_slaves|master_link_[a-z_]*|master_replid2?|total_net_repl_input_bytes):/b' -e '/^[a-z0-9_.-]+:/d' -e '/^(#|$)/d'
}

# ask_cli USER PASSWORD TIME ARGUMENT...: sets $said, and $login to yes or no. A server without a password refuses AUTH, and
# redis-cli 6.2 ends there.
ask_cli() {
	said=$(redis_cli "$@") login=yes
	case $said in *'AUTH failed'*) shift 2 && said=$(redis_cli '' '' "$@") login=no ;; esac
}

# session_redis LOGIN [OPTION]
session_redis() {
	find_client redis-tools valkey-cli redis-cli
	[ "$1" = yes ] || set_user='' set_password=''
	shift
	exec_redis_cli "$set_user" "$set_password" '' -h "$host" -p "$port" "$@"
}

# session_sentinel LOGIN HOST PORT
session_sentinel() {
	host=$2 port=$3 set_user=$set_sentinel_user set_password=${set_sentinel_password-$set_password}
	session_redis "$1" --no-raw
}

# Keyspace is the last section of INFO.
redis_evidence() {
	[ -z "$busy$refusal" ] || return
	tell_evidence "redis $login" info '# Keyspace' \
		'run_id: loading: aof_enabled: role: connected_slaves: master_link_status:' "$said" \
		'connected_clients: connected_slaves: cluster_connections:' maxclients:
	[ -z "$master" ] || tell_evidence "sentinel $sentinel" "sentinel get-master-addr-by-name \"${set_master:-mymaster}\"" \
		'2) ' '1) 2)' "1) \"$master\"${newline}2) \"$master_port\""
}

# field NAME: sets $value to that line of INFO.
field() {
	value=$newline$said
	case $value in
	*"$newline$1:"*) value=${value#*"$newline$1:"} && value=${value%%"$newline"*} ;;
	*) value= ;;
	esac
}

# A replica whose master is away still has its data. One that has never reached it has none, or a former master's.
redis_replica() {
	field master_link_status
	# A mistake in the file would show only after its promotion.
	[ "$value $check $primary" != 'up sentinel yes' ] || ask_sentinels || [ -z "$mistake" ] || broken "$mistake"
	[ "$value" != up ] || standby 'Redis is a replica'
	field master_link_down_since_seconds
	case $value in
	-1 | ??????????*) unreadable 'Redis is a replica, but has no data from its master yet' ;; # earlier versions count from 1970
	esac
	said=
	[ -n "$primary" ] || ask_cli "$set_user" "$set_password" '' -h "$host" -p "$port" ping
	case $said in
	*MASTERDOWN*) broken 'Redis is a replica without a link to its master, and serves no stale data' ;;
	esac
	detached 'Redis is a replica; its link to the master is down'
}

# With TLS, a full Redis closes the connection before the handshake, and redis-cli usually dies of SIGPIPE. A proxy in front of
# a dead Redis closes it, too. But that proxy either has no clients, or holds each connection while it tries again.
is_full_with_tls() {
	uses_tls && [ -n "$own" ] || return
	case $said in
	'' | *'SSL_connect failed: '*[Rr]eset* | *'SSL_connect failed: '*'unexpected eof'*) ;;
	*) return 1 ;;
	esac
	grep -Esq "^ *[0-9]+: [0-9A-F]+:$(printf %04X "$port") [0-9A-F:]+ 01 " /proc/net/tcp /proc/net/tcp6 || return
	(exec_redis_cli '' '' 0.8 -h "$host" -p "$port" ping) >/dev/null 2>&1
	[ $? != 124 ]
}

# Returns if it is a master, or with $busy or $refusal set if it does not tell.
ask_redis() {
	find_client redis-tools valkey-cli redis-cli
	ask_cli "$set_user" "$set_password" '' -h "$host" -p "$port" info
	evidence=redis_evidence
	field run_id
	report run "$value"
	field loading
	[ "$value" != 1 ] || broken 'Redis is loading its data'
	field role
	case $value:$said in
	master:*) ;;
	slave:*) redis_replica ;;
	*'max number of clients'*) tell_full && busy='Redis has no free connection slot' ;;
	:BUSY*) busy='Redis is busy with a script' ;;
	*NOAUTH*) refusal="set the right user and password for Redis in $file" ;;
	*NOPERM*) refusal="give user ${set_user:-default} of Redis the rights +info +ping" ;;
	*)
		is_full_with_tls || broken "${said:-Redis gives no answer}"
		tell_full && busy='Redis closes new connections, as when it has no free slot' ;;
	esac
}

# A master without an append-only file restarts empty or with an old snapshot, and its replicas copy that.
redis_passes() {
	field connected_slaves
	replicas=${value:-0}
	field aof_enabled
	[ "$value" != 0 ] || [ "$replicas" = 0 ] || [ -z "$primary" ] || report durable no
	passes
}

check_redis() {
	ask_redis
	[ -z "$refusal" ] || no_login "$refusal"
	[ -z "$busy" ] || unsure "$busy"
	redis_passes
}

# is_among HOST ADDRESSES
is_among() {
	for word in "$1" $(getent ahosts -- "$1"); do
		case " $2 " in *" $word "*) return 0 ;; esac
	done
	return 1
}

# is_this_server HOST PORT: Debian's /etc/hosts maps the host's own name to 127.0.1.1. A Sentinel that gives this address in
# place of a name means its own host.
is_this_server() {
	[ "$2" = "$port" ] || return
	[ "$1" != "$address" ] || return 0
	mine=$address asked=${sentinel#* }
	[ -n "$elsewhere" ] || mine="$mine $(hostname -I 2>/dev/null) 127.0.1.1"
	[ "$1" != 127.0.1.1 ] || is_among "${asked% *}" "$mine 127.0.0.1 ::1" || return
	is_among "$1" "$mine"
}

# ask_sentinel HOST[:PORT]: prints "master SENTINEL/HOST PORT" and succeeds, or prints "mistake TEXT", or nothing. SENTINEL is
# the arguments of session_sentinel. The time limit leaves the check time to say that no Sentinel answers.
ask_sentinel() {
	case $1 in
	\[*\]:*) at=${1%]:*} && set -- "$1" "${at#?}" "${1##*:}" ;;
	\[*\]) at=${1%]} && set -- "$1" "${at#?}" 26379 ;;
	*:*:*) set -- "$1" "$1" 26379 ;;
	*:*) set -- "$1" "${1%:*}" "${1##*:}" ;;
	*) set -- "$1" "$1" 26379 ;;
	esac
	name=${set_master:-mymaster}
	ask_cli "$set_sentinel_user" "${set_sentinel_password-$set_password}" 5 -h "$2" -p "$3" \
		--no-raw sentinel get-master-addr-by-name "$name"
	case $said in
	'1) "'*"\"${newline}2) \""*) ;;
	*NOAUTH* | *NOPERM*) say "mistake no login: set sentinel_password for Sentinel $1 in $file" && return 1 ;;
	'(nil)') say "mistake Sentinel $1 knows no master \"$name\": set master in $file" && return 1 ;;
	*) return 1 ;;
	esac
	master=${said#*\"} master_port=${said%\"}
	say "master $login $2 $3/${master%%\"*} ${master_port##*\"}"
}

# Asks the next one when one has ended without naming the master, or has been silent for 0.4 s. The silent one may still answer.
ask_each_sentinel() {
	IFS="$IFS,"
	for sentinel in ${set_sentinels:-$host}; do
		[ -n "$sentinel" ] || continue
		{ ask_sentinel "$sentinel" >&3 && echo named & } | timeout --foreground 0.4 grep -q named && return
	done 3>&1
}

# Prints the first line that names the master as soon as it comes; otherwise the last line.
first_answer() {
	while read -r line; do
		answer=$line
		[ "${line%% *}" != master ] || break
	done
	say "$answer"
}

# Sets $master, $master_port and $sentinel and succeeds, or may set $mistake. vipd ends the clients that still wait.
ask_sentinels() {
	answer=$({ ask_each_sentinel & } | first_answer)
	case $answer in
	'master '*) answer=${answer#* } ;;
	*) mistake=${answer#* } evidence= && return 1 ;;
	esac
	sentinel=${answer%%/*} master=${answer#*/} master_port=${answer##* }
	master=${master% *}
}

# Sets $value to the id of the master that a server has followed in its present run. From Redis 7 on, a master also takes
# that id from its snapshot when it starts.
find_parent() {
	field total_net_repl_input_bytes
	if [ "$value" = 0 ]; then value=; else field master_replid2; fi
}

# A Sentinel may have old news, as after its restart. So the server that it names must have been this one's replica.
is_deposed() {
	[ -n "$primary" ] && [ -n "$history" ] || return
	ask_cli "$set_user" "$set_password" 1 -h "$master" -p "$master_port" info
	field role
	[ "$value" = master ] && find_parent && [ "$value" = "$history" ]
}

# After a failover the old master says "master" for ten more seconds, and so does a server that has restarted empty.
check_sentinel() {
	ask_redis
	find_parent
	report parent "$value"
	field master_replid
	history=$value
	report history "$history"
	ask_sentinels
	# Sentinel's word ends a master's turn without any login.
	if [ -z "$master" ] || [ -z "$primary" ] || is_this_server "$master" "$master_port"; then
		[ -z "$refusal" ] || no_login "$refusal"
	fi
	[ -n "$master" ] || unsure "${mistake:-no Sentinel answers; are they all in the line sentinels of $file?}"
	is_this_server "$master" "$master_port" && redis_passes
	[ -n "$primary" ] || [ -z "$busy" ] || unsure "$busy"
	! is_deposed || report deposed yes
	busy=${busy:-${refusal:+Redis refuses the login}}
	broken "Sentinel says that $master port $master_port is the master${busy:+, and }${busy:-, but this server is no replica yet}"
}

# ---- MariaDB, MySQL and Galera ----

find_mysql() {
	find_client mariadb-client mysql mariadb
	! command -v mariadb >/dev/null || client=mariadb
}

# exec_mysql OPTION...: logs in at $socket if that is set, and otherwise by TCP.
exec_mysql() {
	if [ -n "$socket" ]; then
		set -- "$@" --socket="$socket" --user=root
	else
		[ -z "$set_password" ] || export MYSQL_PWD="$set_password"
		set -- "$@" --protocol=tcp --host="$host" --port="$port" --user="${set_user:-vipd}"
	fi
	# MariaDB 11.4 would refuse a server without TLS.
	[ "$client" != mariadb ] || set -- "$@" --disable-ssl-verify-server-cert
	exec "$client" --no-defaults --batch --vertical --comments "$@"
}

# session_mysql [SOCKET]
session_mysql() {
	find_mysql
	socket=$1
	exec_mysql --unbuffered --skip-reconnect
}

# The client ends at an error, so a check that has passed in spite of one can keep no session.
mysql_evidence() {
	[ -z "$error" ] || return
	# Only root can have the one slot beyond the limit.
	if [ -n "$socket" ]; then used=variable_value; else used='least(variable_value + 0, @@max_connections)'; fi
	count="select $used as slots_used, @@max_connections as slots_limit from"
	connected="global_status where variable_name = 'Threads_connected'"
	count="/*M! $count information_schema.$connected */ /*!80022 $count performance_schema.$connected */"
	tell_evidence "mysql $socket" "$statements; $count; select 1 as end_of_reply;" end_of_reply \
		'Value: started: state: quorum: Slave_IO_Running: Slave_SQL_Running: Replica_IO_Running: Replica_SQL_Running:' "$reply" \
		slots_used: slots_limit:
}

# sql STATEMENTS: sets $reply, and $said to the same with single spaces.
sql() {
	statements="show global variables where variable_name in
		('port', 'read_only', 'offline_mode', 'wsrep_sst_method', 'wsrep_reject_queries'); $1"
	reply=$(exec_mysql -e "$statements" 2>&1)
	said=$reply
	case $said in
	*"${newline}ERROR "* | 'ERROR '*) error=${said##*ERROR } && error="ERROR ${error%%"$newline"*}" ;;
	*) error= ;;
	esac
	# shellcheck disable=SC2086 # into words
	set -- $said
	said=" $* "
}

# has NAME VALUE
has() {
	case $said in *" Variable_name: $1 Value: $2 "*) return 0 ;; esac
	return 1
}

# ask_mysql STATEMENTS: returns if the login has worked. The server blocks a host for unfinished handshakes, but not for
# refused logins.
ask_mysql() {
	find_mysql
	user=root evidence=mysql_evidence
	if find_socket '(/var)?/run/(mysqld|mariadbd)/mysqld\.sock|/var/lib/mysql/mysql\.sock'; then
		sql "$1"
		case $said in *' Variable_name: port '*) has port "$port" || socket= ;; esac
	fi
	if [ -z "$socket" ]; then
		user=${set_user:-vipd}
		sql "$1"
	fi
	case $said in *' Variable_name: port '*) return ;; esac
	# With TLS, the client puts an early error of the server into one of its own.
	case ${error:-$said} in
	*--connect-expired-password*) no_login "the password of $user has expired" ;;
	'ERROR 1226 '*max_q*) no_login "$user has used up max_queries_per_hour; remove that limit" ;;
	'ERROR 1040 '* | *': 1040 - '*) tell_full && unsure 'the server has no free connection slot' ;;
	'ERROR 1203 '* | 'ERROR 1226 '*) unsure "the user $user has reached its own limit of connections" ;;
	'ERROR 1045 '* | 'ERROR 1698 '* | 'ERROR 1130 '* | *': 1130 - '*)
		no_login "create the user $user, or set user and password in $file" ;;
	# The check's own tries with a wrong password have blocked its user.
	'ERROR 4150 '*) no_login "$user is blocked: correct $file, then run FLUSH PRIVILEGES" ;;
	'ERROR 3955 '*) no_login "$user is blocked: correct $file, then run ALTER USER with ACCOUNT UNLOCK" ;;
	# MySQL also gives these two for a user that does not exist.
	'ERROR 1524 '*) no_login "create the user $user, or run ALTER USER to identify it with caching_sha2_password" ;;
	'ERROR 2061 '*) no_login "the password of $user needs TLS: switch that on in the server, and see $file" ;;
	# An expired password, a locked account, or one that must use TLS.
	'ERROR 1820 '* | 'ERROR 1862 '* | 'ERROR 3118 '* | 'ERROR 4151 '* | 'ERROR 3159 '*) no_login "${error#*: }" ;;
	*) broken "${error:-$said}" ;;
	esac
}

# Only a member of Group Replication is asked for its role: that needs a right which the users of other servers lack.
members=performance_schema.replication_group_members
member_role="/*!80022 set @role = if(exists (select 1 from performance_schema.global_variables
		where variable_name = 'group_replication_group_name' and variable_value <> ''),
	'select max(if(member_id = @@server_uuid, concat_ws('' '', member_state, member_role), null)) as state,
		2 * sum(member_state <> ''UNREACHABLE'') > count(*) as quorum from $members', 'do 0') */;
	/*!80022 prepare r from @role */; /*!80022 execute r */"

# The group sets read_only itself. Returns for a replica that is not in its group.
check_member() {
	case $said in
	*' quorum: 0 '*) unreadable 'it cannot reach the majority of its group' ;;
	*' state: ONLINE PRIMARY '*)
		has read_only OFF && passes
		standby 'it leads its group, but is read-only' ;;
	*' state: ONLINE '*) standby 'it is a secondary of its group' ;;
	*' state: RECOVERING '*) unreadable 'it is catching up with its group' ;;
	esac
	# A primary whose group is being set up goes on. One that has restarted outside of its group must not.
	! has read_only OFF || unsure 'it is writable, but not in its group; see start group_replication'
	case $said in *'_SQL_Running: Yes '*) return ;; esac
	unreadable 'it is not in its group; see its log, and start group_replication'
}

check_mysql() {
	# /*M! is only for MariaDB, whose connections can have names, and /*!80022 only for MySQL. Both times are those of the
	# statement's start, so their difference is exact. The values are texts, so each max() must see only one.
	ask_mysql "select unix_timestamp() - max(if(variable_name = 'Uptime', variable_value, null)) as started,
		max(if(variable_name = /*M! 'Innodb_lsn_flushed' */ /*!80022 'Innodb_redo_log_checkpoint_lsn' */,
			variable_value, null)) as innodb_position
		/*!80022 , max(if(variable_name = 'Innodb_lsn_flushed', variable_value, null)) as innodb_flushed */
		/*M! , @@gtid_binlog_pos as gtids_written, @@gtid_slave_pos as gtids_replicated */
		/*!80022 , @@global.gtid_executed as gtids_executed */
		from /*M! information_schema.global_status */ /*!80022 performance_schema.global_status */
		where variable_name in ('Uptime', 'Innodb_lsn_flushed', 'Innodb_redo_log_checkpoint_lsn');
		/*M! show all slaves status */ /*!80022 show replica status */; $member_role"
	case $said in *' started: '*) value=${said#* started: } && report run "${value%% *}" && report position "$value" ;; esac
	# Only administrators get in, as this check may be. The name with `primary` still has to know its standbys.
	if has offline_mode ON && { [ -z "$primary" ] || has read_only OFF; }; then
		broken 'it refuses applications; to end that: set global offline_mode = off'
	fi
	case $said in *' quorum: '*) check_member ;; esac
	has read_only OFF && passes
	case $error in
	'ERROR 1227 '*) broken "$user lacks a right: grant replica monitor (MySQL: replication client) on *.* to it" ;;
	'ERROR 1142 '*) broken "$user lacks a right: grant select on $members to it" ;;
	?*) broken "$error" ;;
	esac
	case $said in
	*'_IO_Running: No '* | *'_SQL_Running: No '*) unreadable 'it is read-only, and its replication has stopped; see show replica status' ;;
	*'_IO_Running: Connecting '*) detached 'it is a read-only replica, but cannot connect to its primary' ;;
	*'_SQL_Running: Yes '*) standby 'it is a read-only replica' ;;
	*) broken 'it is read-only, but replicates from nobody; if it is the primary: set global read_only = off' ;;
	esac
}

check_mariadb() { check_mysql; }

check_galera() {
	ask_mysql "show global status where variable_name in ('wsrep_cluster_status', 'wsrep_local_state')"
	[ -z "$error" ] || broken "$error"
	has wsrep_cluster_status Primary || broken 'it is not in the primary component of a Galera cluster'
	has read_only OFF || broken 'it is read-only'
	has wsrep_reject_queries NONE || broken 'it has wsrep_reject_queries set'
	has wsrep_local_state 4 && passes
	# A donor goes on working, unless the transfer locks it. To move its clients would end their connections.
	if has wsrep_local_state 2; then
		case $said in
		*' wsrep_sst_method Value: rsync'* | *' wsrep_sst_method Value: mysqldump '*)
			broken 'it is a donor or desynced, and its wsrep_sst_method blocks writes' ;;
		esac
		unsure 'it is a donor or desynced'
	fi
	! has wsrep_local_state 3 || unsure 'it is catching up with the cluster'
	broken 'it is joining the cluster'
}

set -f
{ echo 0 >/proc/self/oom_score_adj; } 2>/dev/null
# shellcheck disable=SC2086 # into words
[ -z "$session" ] || session_$session <&3 >&3 2>&3
"check_$check" </dev/null
