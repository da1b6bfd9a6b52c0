#!/bin/bash
# tier: full
# Postgres on a mount with three safekeepers, each in a network and on a disk of its own, while they
# are killed, stopped, cut off, filled up and wiped, one after the other: no error reaches Postgres,
# no money is lost, and the journals agree. Then two of three are away; then the mount's machine
# dies, and another takes over; then the old one comes back.
#
#     FAULT_SECONDS=30   how long safekeepers have trouble; minutes show more
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../bank.sh"
need_postgres
need ip nsenter jq python3 mkfs.ext4 setpriv
need pagefs-safekeeper

choose_seed
fault_seconds=${FAULT_SECONDS:-30}

networks_up sk1 sk2 sk3 one two || bail 'no networks'
ok 'certificates are made' certificates
for i in 1 2 3; do
    sk_dir[$i]=$T/disk$i
    mkdir "$T/disk$i"
    truncate -s 1G "$T/disk$i.image"
    mkfs.ext4 -q "$T/disk$i.image" && mount -o loop "$T/disk$i.image" "$T/disk$i" || bail 'no disk'
    sk_make "$i" "${net_of[sk$i]}:5454" "sk$i" || bail "no certificate: $(<"$T/.err")"
    ok "safekeeper $i starts" sk_start "$i" --reserve 64M || bail "$(<"$T/sk$i.log")"
done
# mount_here [,OPTION…]: $v on $m, from the network of $mount_in.
mount_here() {
    mount_vol "$v" "$m" -o "branch=main,$(sk_option),memtable=2,flush_journal=16,log=$v.log${1-}"
}

# ---- the load ------------------------------------------------------------------------------------

port=$(free_port)
settings+=(full_page_writes=off)
goes_on() {
    local n
    n=$(acked)
    wait_for 60 more_acked $((n + 20))
}

bank_is_right() { no_money_lost "$1" && all_moves_there "$1"; }

# ---- up ------------------------------------------------------------------------------------------

v=$T/one m=$T/m1
mount_in=(in_net one)
ok 'a volume is made' mkvol "$v"
ok '  and mounted with safekeepers' mount_here || bail "$(<"$v.log")"
ok '  and holds a cluster' pg_init "$m" --data-checksums
ok '  which starts' pg_start "$m" "$port" "${settings[@]}"
bank_make || bail 'no tables'
ok 'money moves' bank_open || bail "$(<"$T/pgbench.log")"

# ---- one after the other has trouble -------------------------------------------------------------

# has_all I: it has what all have that is committed at this moment.
has_all() {
    local i most=0 commit
    for i in 1 2 3; do
        commit=$(sk_number "$i" commit) && ((commit > most)) && most=$commit
    done
    wait_for 60 has_flushed "$1" "$most"
}
# "0/1A2B" as a number
sk_number() {
    local lsn
    lsn=$(sk_lsn "$1" 1 "$2") && [[ $lsn == */* ]] && echo $((16#${lsn%/*} << 32 | 16#${lsn#*/}))
}
has_flushed() {
    local flush
    flush=$(sk_number "$1" flush) && ((flush >= $2))
}

pause() { sleep "$((RANDOM % ${1-2})).$((RANDOM % 900 + 100))"; }

trouble_killed() {
    sk_kill "$1" && pause && sk_start "$1" --reserve 64M
}
trouble_stopped() {
    kill -STOP "${sk_pid[$1]}" && pause 3 && kill -CONT "${sk_pid[$1]}"
}
trouble_cut_off() {
    cut_off "sk$1" && pause 3 && join_again "sk$1"
}
trouble_full() {
    fallocate -l "$(($(df --output=avail -B1 "$T/disk$1" | tail -n1) - 1000000))" "$T/disk$1/filler"
    pause 3
    rm "$T/disk$1/filler"
}

end=$((SECONDS + fault_seconds))
declare -A troubles
while ((SECONDS < end)) && load_runs; do
    kinds=(killed stopped cut_off full)
    kind=${kinds[RANDOM % 4]} i=$((RANDOM % 3 + 1))
    "trouble_$kind" "$i" || { fail "safekeeper $i is $kind" && break; }
    has_all "$i" || { fail "safekeeper $i was $kind and catches up" && break; }
    troubles[$kind]=$((${troubles[$kind]-0} + 1))
done
diag "troubles: $(for kind in "${!troubles[@]}"; do echo "$kind ${troubles[$kind]}"; done)"
ok 'no error reached Postgres' load_runs || diag "$(tail -n5 "$T/pgbench.log" "$v.log")"
ok 'and money moves on' goes_on

# ---- one loses its disk --------------------------------------------------------------------------

ok 'one loses its disk' sk_kill 2
rm -rf "$T/disk2/data"
ok '... and starts with an empty one' sk_start 2 --reserve 64M
ok '... money moves on' goes_on
ok '... it is put back by one command' pagefs safekeeper replace 2 "${sk_address[2]}" -V "$v"
ok '... and has everything' has_all 2
ok '... and another can go' sk_kill 1
ok '... money moves on' goes_on
ok '... and it comes back' sk_start 1 --reserve 64M
ok '... and catches up' has_all 1

# ---- two of three are away -----------------------------------------------------------------------

waits() {
    local n
    n=$(acked)
    sleep 1
    test "$(acked)" = "$n"
}
ok 'two of three are killed' sk_kill 1
sk_kill 3
ok '... commits wait' wait_for 60 waits
ok '... reads go on' test "$(sql "$port" 'select count(*) from account where id < 11')" = 10
no_quorum() { pagefs status --json "$v" | jq -e '.replication.quorum == false'; }
ok '... the status says so' wait_for 60 no_quorum
ok '... and so does the log' wait_for 60 grep -q 'there is no quorum' "$v.log"
ok '... one comes back' sk_start 3 --reserve 64M
ok '... and all resumes' goes_on
ok '... without an error' load_runs
ok '... the other too' sk_start 1 --reserve 64M
ok '... and catches up' has_all 1

bank_close
bank_is_right 'afterwards'
ok 'pg_amcheck' amcheck
unlike "$(<"$PGLOGS/$port.log")" 'PANIC|ERROR: .*(read|write|sync)' \
    "the log of Postgres has no such error"
for i in 1 2 3; do has_all "$i"; done
ok 'the journals agree byte for byte' sk_agree 1 "$T"/disk{1,2,3}/data

# ---- the machine dies ----------------------------------------------------------------------------

ok 'money moves again' bank_open
goes_on
server=$(head -n1 "$m/postmaster.pid")
kill9_daemon "$v"
pg_kill9 "$server"
wait "$load"
umount_vol "$m"
rm -rf "$v"
v=$T/two m=$T/m2
mount_in=(in_net two)
ok 'another machine takes over' mount_here ,takeover || bail "$(<"$v.log")"
ok '... Postgres recovers' pg_start "$m" "$port" "${settings[@]}"
bank_is_right 'there'
ok '... pg_amcheck' amcheck

# ---- the old one comes back ----------------------------------------------------------------------

ok 'money moves there' bank_open
goes_on
old=$v old_dir=$m old_pid=$(daemon_pid "$v")
kill -STOP "$old_pid"
v=$T/three m=$T/m3
mount_in=(in_net one)
ok 'a third takes over from one that hangs' mount_here ,takeover ||
    bail "$(<"$v.log")"
kill -CONT "$old_pid"
ok 'the old one is fenced' wait_for 30 grep -qi 'fenced' "$old.log"
fails 1 'Input/output error|Stale file handle|Read-only' '... it takes no write any more' \
    dd if=/dev/zero of="$old_dir/x" bs=1 count=1 conv=fsync
wait "$load"
pg_kill9 "$(head -n1 "$old_dir/postmaster.pid")"
umount_vol "$old_dir"
ok 'Postgres recovers at the third' pg_start "$m" "$port" "${settings[@]}"
bank_is_right 'at the third'
ok '... pg_amcheck' amcheck
ok '... and stops' pg_stop "$m"
umount_vol "$m"
ok 'the volume is clean' pagefs check "$v"
for i in 1 2 3; do
    ok "safekeeper $i ends when told to" sk_stop "$i"
    umount "$T/disk$i"
done
done_testing
