# shellcheck shell=bash
# For the tests of `pagefs follow`: production is a bank on an ordinary disk, at $port.
# Sourced after lib.sh.
need_postgres
need jq
# shellcheck source=tests/sh/bank.sh
. "$(dirname "${BASH_SOURCE[0]}")/bank.sh"
port=$(free_port) prod=$T/prod m=$T/m secret=s3cret-of-$$
export PAGEFS_VOLUME=$m
install -d -o postgres "$T/archive" "$T/plain"

# production [LINE of its configuration…]
production() {
    pg_init "$prod" -N --wal-segsize=1 || bail 'no cluster'
    printf '%s\n' >>"$prod/postgresql.conf" "listen_addresses = '127.0.0.1'" 'fsync = off' \
        'full_page_writes = on' 'archive_mode = on' "archive_command = 'cp %p $T/archive/%f'" "$@"
    printf '%s\n' >"$prod/pg_hba.conf" 'local all,replication all trust' \
        'host all,replication all 127.0.0.1/32 scram-sha-256'
    pg_start "$prod" "$port" && bank_make &&
        sql "$port" "create role app login replication password '$secret';
            alter table account owner to app; alter table moved owner to app;
            create table item (id serial primary key, price int, stock int default 1);
            insert into item (price) select generate_series(1, 10); alter table item owner to app;
            grant create on database postgres to app" &&
        as_postgres "$PGBIN/pg_basebackup" -p "$port" -D "$T/plain/base" -c fast -N ||
        bail 'no production'
}

agent() { jq .pid "$m.pagefs/follower"; }
# follow [ARGUMENT…]: the test ends its agent.
follow() {
    local code=0
    pagefs follow --pg-bindir "$PGBIN" "$@" "$m" || code=$?
    test ! -e "$m.pagefs/follower" || adopt "$(agent)"
    return "$code"
}
# The same in the background. `spawn follow` would adopt only a subshell, and not the command.
spawn_follow() { spawn pagefs follow --pg-bindir "$PGBIN" "$@" "$m"; }
# A test that fails may not have adopted the agent of that command yet.
end_agents() {
    local id
    for id in $(jq .pid "$T"/*.pagefs/follower 2>/dev/null); do
        ! grep -qsF "$T/" "/proc/$id/cmdline" || kill -KILL "$id"
    done
}
at_end+=(end_agents)
at() { pagefs psql "$1" -XAtq -c "$2"; }
has_arrived() { pagefs ls "main@$1"; }
catches_up() { wait_for 120 has_arrived "$(now)"; }
has_problem() { pagefs status | grep -E "PROBLEM.*$1"; }

# transfer: moves some money, and adds a time at which that went on to $moments.
moments=()
transfer() {
    life=$((life + 1))
    quietly "$PGBIN/pgbench" -n -p "$port" -c 4 -t 100 -D n=0 -D "life=$life" \
        -D "accounts=$accounts" "${scripts[@]}" postgres
    moments+=("$(sql "$port" "select to_char(at at time zone 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS.USZ')
        from moved where life = $life order by random() limit 1")")
}
# under_load COMMAND…: runs it while money moves.
under_load() {
    life=$((life + 1))
    bench_start "bank$life" -R 200 -D n=0 -D "life=$life" -D "accounts=$accounts" "${scripts[@]}"
    "$@"
    bank_close
}
kill_agent() { end_process KILL "$(agent)"; }
kill_server() { pg_kill9 "$(head -n1 "$m/data/postmaster.pid")"; }
# Its supervisor goes first, or that would continue the mount.
kill_mount() {
    local daemon supervisor
    daemon=$(daemon_pid "$m.pagefs")
    supervisor=$(awk '$1 == "PPid:" { print $2 }' "/proc/$daemon/status")
    grep -qF "$m" "/proc/$supervisor/cmdline" || bail 'the mount has no supervisor'
    kill -KILL "$supervisor" "$daemon"
}
kill_source() { pg_kill9 "$(head -n1 "$prod/postmaster.pid")"; }

# Kill each part in turn, under load.
survives_kills() {
    under_load kill_agent && transfer
    ok 'an agent that was killed is a problem' wait_for 60 has_problem "doesn't report"
    fails 1 'arrived only up to' "... and a time that hasn't arrived is refused" \
        has_arrived "${moments[-1]}"
    ok '... until it is resumed' follow
    under_load kill_server && transfer
    ok 'it catches up after its server was killed' catches_up
    under_load kill_mount && transfer
    ok '... and its mount' catches_up
    under_load kill_source
    pg_start "$prod" "$port" && transfer
    ok '... and its source' catches_up
}

digest="select count(*), (select md5(string_agg(money::text, ',' order by id)) from account)
    from moved"
is_archived() { test -e "$T/archive/$1" -a ! -e "$prod/pg_wal/archive_status/$1.ready"; }
archive_all() {
    quietly sql "$port" 'select txid_current()'
    wait_for 120 is_archived "$(sql "$port" 'select pg_walfile_name(pg_switch_wal())')"
}
answers() { test "$(sql "$1" "$2")" = "$3"; }

# Compare each of $moments with a real point-in-time recovery.
moments_are_exact() {
    local moment other real=$T/plain/real
    other=$(free_port)
    archive_all
    cp -a "$T/plain/base" "$real" && as_postgres touch "$real/recovery.signal"
    for moment in "${moments[@]}"; do
        printf '%s\n' >"$real/postgresql.auto.conf" "restore_command = 'cp $T/archive/%f %p'" \
            "recovery_target_time = '${moment%Z}+00'" 'archive_mode = off'
        pg_start "$real" "$other" &&
            wait_for 120 answers "$other" 'select pg_is_wal_replay_paused()' t
        is "$(at "main@$moment" "$digest")" "$(sql "$other" "$digest")" \
            'a time has what recovery_target_time gives'
        pg_stop "$real" immediate
    done
}

keeps_secret() {
    ! grep -rlsF -D skip -f <(echo "$secret") /proc/[0-9]*/cmdline "$m/data" "$m.follow" \
        --exclude=pagefs.pgpass | grep .
}

# last_xid KIND: the follower's number of the latest such transaction in the table item.
last_xid() {
    catches_up >&2
    pagefs pg log -k "$1" -t item --json | jq '[.transactions[].xid] | max'
}
# A mistake is taken back on production, by the table's owner.
undoes_on_source() {
    local on=postgresql://app:$secret@127.0.0.1:$port/postgres xid
    sql "$port" 'update item set price = 0 where id <= 5; delete from item where id > 8'
    xid=$(last_xid delete)
    sql "$port" 'update item set stock = 7 where id = 1'
    fails 1 'only follows.*--on' "an undo doesn't change the follower" pagefs undo "$xid" --apply
    if test "$(jq -r .kind "$m.pagefs/follower")" = archive; then
        fails 1 pg_switch_wal '... names a missing right' pagefs undo "$xid" --apply --on "$on"
        sql "$port" "${err##*database postgres: }"
    fi
    sql "$port" 'grant execute on function pg_replication_origin_create, pg_replication_origin_drop,
        pg_replication_origin_oid to app'
    says 'Took transaction' '... and then runs on production' \
        pagefs undo "$xid" --apply --on "$on"
    is "$(sql "$port" 'select sum(price), sum(stock) from item')" '55|16' '... keeping later work'
    test "$PGMAJOR" -gt 13 || return 0 # there, only a superuser can record an undo
    fails 1 'already taken back' '... and only once' \
        pagefs undo "$xid" --apply --on "$on" --on-conflict keep --absolute item.price
}

set_source() { sql "$port" "alter system set $1" && quietly sql "$port" 'select pg_reload_conf()'; }
as_app() { sql "$port" "$1" -U app "${@:2}"; }
# in_follower SQL: on the follower's own server, which is quicker than starting a copy.
in_follower() { sql 5432 "$1" -h "$m.follow/server"; }
has_turned() { test "$(jq ".turn_ns > $1" "$m.pagefs/follower")" = true; }
# use NAME: turn to another follower.
use() { m=$T/$1 PAGEFS_VOLUME=$T/$1; }
has_no_gaps() { ! grep -s '^[^o]' "$m/data/pagefs.gaps"; }
# move_slots [NAME]: to the end of the WAL, as an administrator who needs the disk would.
move_slots() {
    quietly sql "$port" "select pg_replication_slot_advance(slot_name, pg_current_wal_lsn())
        from pg_replication_slots where slot_name ~ '${1-}'"
}
# What following has created on the source.
traces() {
    sql "$port" "select slot_name from pg_replication_slots union all
        select pubname from pg_publication union all select evtname from pg_event_trigger union all
        select nspname from pg_namespace where nspname ~ 'pagefs'"
}

# dumped OPTION…: a database by pg_dump. Rows are sorted, and definitions are without the casts and
# parentheses that Postgres changes when it reads them back.
dumped() {
    PGTZ=UTC "$PGBIN/pg_dump" -U postgres --inserts --no-publications -N 'pagefs_*' "$@" postgres |
        grep -vE '^(--|\\|$)|pagefs_follow' >"$T/dumped" || return
    # A standby's sequences are always a little ahead.
    test ! -e "$m/data/standby.signal" || sed -i /pg_catalog.setval/d "$T/dumped"
    grep '^INSERT' "$T/dumped" | sort
    grep -v '^INSERT' "$T/dumped" | sed -E 's/::[a-z ]+(\[\])?|[()]//g'
}
is_same() {
    dumped -p "$port" >"$T/theirs" && dumped -h "$m.follow/server" -p 5432 >"$T/ours" &&
        diff "$T/theirs" "$T/ours" | head -n40 && cmp -s "$T/theirs" "$T/ours"
}
has_replayed() { test "$(jq ".as_of_ns >= $1" "$m.pagefs/follower")" = true; }
# As soon as the follower claims to have everything, it must. A time can be queried once its WAL is
# in the branch, which is before the follower's own server has replayed it.
equals_source() {
    local began
    began=$(date +%s%N)
    catches_up && wait_for 120 has_replayed "$began" && wait_for 120 has_no_gaps && is_same &&
        return
    pagefs status | grep -E 'follows|differ|PROBLEM'
    tail -n5 "$m.follow/log"
    return 1
}
