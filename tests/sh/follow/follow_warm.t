#!/bin/bash
# tier: full
# A database from a follower that is kept warm is current and needs no recovery.
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../gateway_lib.sh"
. "$(dirname "$0")/../gateway_db_lib.sh"
. "$(dirname "$0")/../follow.sh"

production 'wal_keep_size = 64MB' 'checkpoint_timeout = 1h' 'max_wal_size = 1GB'
install -d -o postgres "$T/space"
sql "$port" "create tablespace s location '$T/space'" &&
    sql "$port" 'create table far tablespace s as select 7 n' &&
    quietly follow "postgresql://app:$secret@127.0.0.1:$port" &&
    gateway_start --volume "shop=$m" || bail 'no gateway'

spare() { jq -er .spare "$m.pagefs/follower"; }
on_spare() { sql 5432 "$1" -h "$m.follow/spare"; }
warm() { wait_for 120 pagefs pg keep-warm main; }
in_copy() { "$PGBIN/psql" "$(pagefs db create "$1" "${@:3}")" -XAtqc "$2"; }
# origin NAME: its parent, or "spare" if that is one with nothing to recover.
origin() {
    local parent data
    parent=$(pagefs db list -H | awk -F'\t' -v name="$1" '$1 == name { print $2 }')
    data=$m/.pagefs/branches/$parent/data
    test -e "$data/pg_replslot/pagefs_spare" &&
        grep -q 'state: *shut down$' <(LC_ALL=C "$PGBIN/pg_controldata" "$data") && parent=spare
    echo "$parent"
}
# is_current NAME ORIGIN WHAT [OPTION…]
is_current() {
    is "$(in_copy "$1" "$digest" "${@:4}") $(origin "$1")" "$(sql "$port" "$digest") $2" "$3"
}
checkpoint() { sql "$port" 'select checkpoint_lsn from pg_control_checkpoint()'; }
before=$(checkpoint)

says 'kept warm.*spare' 'a follower is kept warm' pagefs pg keep-warm main --wal 1G
says 'main is kept warm' '... and the status says so' pagefs status
is_current little main 'a copy with little to recover leaves the spare alone'
quietly pagefs pg keep-warm main --wal 64K
echo 'work_mem = 7MB' >>"$m/data/postgresql.conf"
sql "$port" 'insert into far values (8)' && transfer && catches_up
is_current first spare 'with more, it is current without a recovery'
is "$(in_copy first 'show work_mem')" 7MB "... and has the follower's latest configuration"
is "$(in_copy first 'select count(*) from pg_replication_slots')" 0 '... and no slot'
is "$(in_copy first 'update far set n = n + 1; select sum(n) from far')" 17 '... and its tablespace'
is "$(at main 'select sum(n) from far')" 15 '... to itself'
ok '... and it can be reset' pagefs db reset first

warm && quietly on_spare 'select pg_wal_replay_pause()' && transfer && catches_up
is_current stalled main 'a spare that lacks commits is not used'
old=$(spare)
pg_kill9 "$(head -n1 "$m/.pagefs/branches/$old/data/postmaster.pid")"
ok 'a spare that was killed is replaced' warm
in_copy twin "$digest" --max-age 1h >"$T/twin" &
is_current shared spare '--max-age takes it, too' --max-age 1h && wait $!
is "$(origin twin)" spare '... and shares it'
is "$(checkpoint)" "$before" 'production has made no checkpoint'

quietly follow --resync
ok 'it stays warm after a new copy' wait_for 120 spare
last=$(spare)
quietly pagefs pg keep-warm main --off
ok '--off stops the spare' wait_for 60 test ! -e "$m.follow/spare/.s.PGSQL.5432"
are_gone() { ! pagefs branch list -H | grep -E "^($old|$last)"; }
ok '... and unused spares leave no branch' wait_for 120 are_gone
quietly pagefs follow --pause "$m"
fails 1 "isn't following" "keep-warm doesn't wait for a paused follower" pagefs pg keep-warm main
gateway_stop

if test -z "${SHORT-}"; then
    quietly pagefs umount "$m"
    m=$T/archived
    export PAGEFS_VOLUME=$m
    sql "$port" 'drop table far' && sql "$port" 'drop tablespace s' &&
        as_postgres "$PGBIN/pg_basebackup" -p "$port" -D "$T/plain/later" -c fast -N &&
        quietly follow "$T/plain/later" --restore-command "cp $T/archive/%f %p" &&
        rm -r "$T/gateway" && gateway_start --volume "shop=$m" && warm || bail 'no second follower'
    transfer && moment=$(now) && archive_all && wait_for 120 has_arrived "$moment"
    is_current archived spare "an archive's follower is kept warm, too"
    gateway_stop
fi
pg_stop "$prod"
done_testing
