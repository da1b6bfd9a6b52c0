#!/bin/bash
# tier: full
# The safekeepers of a served volume are replaced one by one, while it is written and while it isn't
# mounted, and whatever is interrupted meanwhile. Everybody finds the new ones. They drop what is
# published, whatever the writer's certificate.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq

commit() { echo "$2" | timeout 60 dd of="$T/$1" oflag=append conv=notrunc,fsync status=none; }
# A command looks at the mounts of its machine first, and some of these will be paused.
by_url() { without_mounts pagefs "$@" -V "pagefs://$ps_address"; }
members() { by_url safekeeper list -H | cut -f1,3 | sort | xargs; }
settled() { test "$(members)" = "$1" && test "$(json_of .change by_url cluster status)" = null; }
another() { sk_make "$1" "127.0.0.1:$(free_port)" && sk_start "$1" --reserve 64M; }

# The options keep naming the first safekeepers.
ps_extra=(-o 'memtable=1,flush_journal=1,journal_upload_interval=1')
several_up a b || bail 'no volume, or no safekeepers'
first_option=$(sk_option)
sk_option() { echo "$first_option"; }
quietly pagefs cert volume "$certs" compute '*' --role writer
certificate=ca=$certs/ca.pem,cert=$certs/compute.pem,key=$certs/compute.key
export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key
several_start a
wait_for 60 serves a 0 || bail "$(<"$T/a.log")"
several_start b
wait_for 60 stands_by b 0 || bail "$(<"$T/b.log")"
quietly by_url branch create idle
elsewhere once branch=idle || bail "$(<"$T/once.log")"
head -c 3M /dev/urandom >"$T/once/much" && commit once/f idle
umount_vol "$T/once"
elsewhere one branch=main && commit one/f 1 || bail "$(<"$T/one.log")"
elsewhere late "cert=$PAGEFS_CERT,key=$PAGEFS_KEY" || bail "$(<"$T/late.log")"

# ---- trimming ------------------------------------------------------------------------------------

says 'trimming +off.*safekeeper 2 runs without --trim' 'status says that journal is kept, and why' \
    pagefs status "$T/one"
sk_extra=(--trim)
# It drops only what it knows to be committed, and a kill would make it forget the last commit.
sk_stop 2
sk_start 2 --reserve 64M
trimmed() { test "$(sk_lsn "$1" 2 first)" != 0/2000000; }
ok 'what is published is dropped, though nobody writes the branch' wait_for 60 trimmed 2

# ---- a lost disk ---------------------------------------------------------------------------------

sk_kill 3
rm -r "${sk_dir[3]}/data"
sk_start 3 --reserve 64M
ok 'one that lost its disk is put back through a mount' \
    pagefs safekeeper replace 3 "${sk_address[3]}" -V "$T/late"
is "$(sk_lsn 3 2 flush)" "$(sk_lsn 2 2 flush)" '... and has the branch that nobody writes'
sk_kill 1
ok '... and counts' commit one/f 2

# ---- a writer that stalls, a command and an owner that end ---------------------------------------

hang "${pid[b]}" "$T/store"
kill -STOP "$(served_pid late)" "$(served_pid one)"
wait_for 60 stands_still "$(served_pid one)"
another 4
spawn "${own_mounts[@]}" pagefs safekeeper replace 1 "${sk_address[4]}" \
    -V "pagefs://$ps_address"
command=$!
ok 'a writer that stalls is named' \
    wait_for 60 grep -q 'waiting for the writer of branch main' "$T/spawn.$command.log"
fails 1 'another change .* is under way' '... and no other change begins' by_url safekeeper remove 2
end_process KILL "$command"
end_process KILL "${pid[a]}"
several_start a
wait_for 60 serves a 1 || bail "$(<"$T/a.log")"
kill -CONT "$(served_pid one)"
ok 'the change completes without the command' wait_for 60 settled '2 there 3 there 4 there'
ok '... and the writer goes on' commit one/f 3

# ---- without a writer ----------------------------------------------------------------------------

umount_vol "$T/one"
another 5
ok 'one is added while nothing is written' by_url safekeeper add "${sk_address[5]}"
ok '... and another removed' by_url safekeeper remove 2
sk_kill 2
another 6
ok '... and the last of the first ones replaced' by_url safekeeper replace 3 "${sk_address[6]}"
sk_kill 3
is "$(members)" '4 there 5 there 6 there' 'all are new'
is "$(json_of .trim_off by_url cluster status)" false '... and all of them trim'

# ---- those who have missed it all ----------------------------------------------------------------

end_process KILL "${pid[a]}"
kill -CONT "${pid[b]}" "$(served_pid late)"
ok 'a standby that was paused throughout takes over' wait_for 60 serves b 0 ||
    bail "$(<"$T/b.log")"
sk_kill 4
ok 'a mount that was paused throughout writes' commit late/branches/idle/f late
is "$(cat "$T"/late/branches/{main,idle}/f | xargs)" '1 2 3 idle late' '... and nothing is lost'
umount_vol "$T/late"
done_testing
