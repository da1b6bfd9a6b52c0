#!/bin/bash
# tier: integration
# Postgres on a volume whose home is S3, whose machine is lost in the middle of its work: another
# one takes over with all but the last seconds if it has max_upload_lag, and with safekeepers with
# all that was acknowledged. Machines are directories here, of which nothing is left.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../radosgw.sh"
. "$(dirname "$0")/../../bank.sh"
need_postgres
need pagefs-safekeeper jq setpriv
need_s3
export AWS_ENDPOINT_URL_S3=$s3_endpoint
s=s3://$s3_bucket/bank
interval=1 # of the journal's upload: seconds

# on MACHINE DIR [,OPTION…]: mounts the volume there as that machine does.
on() {
    local machine=$T/$1 dir=$2 id
    mkdir -p "$dir"
    if ! mount.pagefs "$s" "$dir" -o "branch=main,local=$machine,cache_dir=$machine.cache${3-}" \
        -o "cache_size=256,journal_upload_interval=$interval,memtable=2,flush_journal=16" \
        -o "log=$machine.log" \
        </dev/null >>"$machine.log" 2>&1; then
        diag "$(tail -n5 "$machine.log")"
        return 1
    fi
    id=$(daemon_pid "$machine")
    daemon_of[$dir]=$id
    adopt "$id"
}
since() { echo $(((${EPOCHREALTIME/./} - ${1/./}) / 1000)); } # in ms

# ---- the load ------------------------------------------------------------------------------------

make_bank() {
    pg_init "$1" --data-checksums && pg_start "$1" "$port" "${settings[@]}" && bank_make
}

# move_money N: until the server is lost. Returns when N moves are acknowledged.
move_money() {
    bank_open && wait_for 60 more_acked "$1" || bail "no money moves: $(<"$T/pgbench.log")"
}

# lose MACHINE DIR: and Postgres with it, all at once.
lose() {
    local server
    server=$(head -n1 "$2/postmaster.pid")
    kill9_daemon "$T/$1"
    pg_kill9 "$server"
    wait "$load"
    umount_vol "$2"
    rm -rf "${T:?}/$1" "$T/$1.cache"
}

# takes_over MACHINE DIR [,OPTION…]: that one, and Postgres there.
takes_over() {
    local began=$EPOCHREALTIME mounted
    port=$(free_port)
    AWS_ENDPOINT_URL_S3=$s3_endpoint_2 ok 'another machine takes over' \
        on "$1" "$2" ",takeover${3-}" || bail 'it is lost'
    mounted=$(since "$began")
    rm -f "$2/postmaster.pid" # of a process that may live: it is the same machine
    ok '... Postgres recovers' pg_start "$2" "$port" "${settings[@]}" || bail 'it is lost'
    no_money_lost there
    diag "mounted after $mounted ms, the first query is answered after $(since "$began") ms"
    is "$(sql "$port" 'select count(*) from (select from moved group by life, client
        having count(*) <> max(n)) gaps')" 0 '... of each client there is all up to a moment'
    ok '... pg_amcheck' amcheck
}

timeline() { sql "$port" 'select timeline_id from pg_control_checkpoint()'; }

# ---- S3 alone ------------------------------------------------------------------------------------

port=$(free_port)
ok 'a volume in S3' mkfs.pagefs "$s"
on a "$T/a.m" ,max_upload_lag=never || bail 'no mount'
ok '... holds a bank' make_bank "$T/a.m" || bail 'no bank'
move_money 2000
for_seconds() { test "$(sql "$port" "select max(at) - min(at) > '$1 s' from moved")" = t; }
wait_for 60 for_seconds $((3 * interval)) || bail 'no money moves'
# keeps_up: the $moves that there are now reach S3 within seconds. The second root from now is of a
# round that begins after them. A busy machine doesn't make it each time.
roots() { pagefs status -j -V "$T/a" | jq -e .home.sequence; }
roots_are() { test "$(roots)" -ge "$1"; }
keeps_up() {
    local began before
    moves=$(sql "$port" 'select count(*) from moved') && before=$(roots) || return
    began=$EPOCHREALTIME
    wait_for 60 roots_are $((before + 2)) &&
        test "$(since "$began")" -lt $((2000 * interval + 3000))
}
ok '... whose moves are sent within seconds' wait_for 60 keeps_up
lost=$EPOCHREALTIME
lose a "$T/a.m"
takes_over b "$T/b.m" ,ignore=loss
newest=$(sql "$port" "select round(1000 * ($lost - extract(epoch from max(at)))) from moved")
diag "$(acked) moves were acknowledged, $(sql "$port" 'select count(*) from moved') are there," \
    "the newest of $newest ms before the loss"
is "$(timeline)" 2 '... in a new timeline, since others may know what is lost'
ok '... with all but the last seconds' \
    test "$(sql "$port" 'select count(*) from moved')" -ge "$moves"
pg_stop "$T/b.m" || fail 'Postgres stops'
umount_vol "$T/b.m"

# ---- with safekeepers ----------------------------------------------------------------------------

three=
for n in 1 2 3; do
    address=127.0.0.1:$(free_port)
    spawn pagefs-safekeeper --data-dir "$T/sk$n" --id "$n" --listen "$address" --trim
    wait_for 60 bash -c ": </dev/tcp/${address/:/\/}" || bail 'no safekeeper'
    three+=+$address
done
# let_go MACHINE: journal whose layers are in S3 is no longer on the safekeepers.
let_go() {
    pagefs safekeeper list -V "$T/$1" --verbose --json | jq -e --arg was "$first" '
        def lsn: [length, .]; # 0/10000000 comes after 0/F000000
        [.safekeepers[].volume.branches[] | select(.branch == 1 and (.first | lsn) > ($was | lsn))]
        | length == 3'
}
first_of() {
    pagefs safekeeper list -V "$T/$1" --verbose --json |
        jq -r '.safekeepers[0].volume.branches[] | select(.branch == 1) | .first'
}

ok 'the volume gets safekeepers' on b "$T/b.m" ",safekeepers=${three#+}" || bail 'no safekeepers'
pg_start "$T/b.m" "$port" "${settings[@]}" || bail 'no server'
first=$(first_of b)
sql "$port" "create table bulk as
    select n, repeat(md5(n::text), 20) from generate_series(1, 50000) n" || fail 'a larger table'
move_money 1000
ok '... which let go of journal whose layers are in S3' wait_for 60 let_go b
lose b "$T/b.m"
takes_over c "$T/c.m"
all_moves_there there
is "$(timeline)" 2 '... in the same timeline'

move_money 1000
old=$port
takes_over d "$T/d.m" # while the other one writes
ok '... the old one is fenced' wait_for 30 grep -q 'another mount' "$T/c.log"
fails 2 'connection to server' '... no money moves there' sql "$old" 'update account set money = 0'
wait "$load"
all_moves_there there
lose c "$T/c.m"
pg_stop "$T/d.m" || fail 'Postgres stops'
umount_vol "$T/d.m"
ok 'whole' pagefs check "$T/d"
done_testing
