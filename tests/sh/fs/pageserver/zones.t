#!/bin/bash
# tier: full
# Three zones, each with a safekeeper and a pageserver of many volumes. Each is lost in turn under a
# writer and a reader, and the status tells what the loss of one would do.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../zones.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq curl

zone_up() { keeper_start "$1" --zone "$1" && PAGEFS_ZONE=$1 server_start "$1"; }
# loss_is VOLUME OUTCOMES: "survive" and "known" of commits, and then of reads.
loss_is() {
    test "$(json_of '[.zone_loss | .commits, .reads | .survive, .known]' \
        pagefs cluster status -V "$url$1")" = "[$2]"
}
all_is_well() { loss_is '' true,true,true,true && has_readers shop 3; }

fails 2 "can't be a zone" 'a name with a blank' pagefs-safekeeper --data-dir "$T/x" --zone 'a b'
many_up && zone_up a && zone_up b && zone_up c && quietly pagefs volume create shop -V "$url" ||
    bail 'no cluster'
ok 'a volume has a reader in each zone' wait_for 60 all_is_well
read -r owner standby _ < <(readers_of shop)

mount_cold w shop branch=main && write w 20000 || bail 'no mount'
echo "zone = $standby" >"$T/client.conf"
PAGEFS_CLIENT_CONF=$T/client.conf mount_cold r shop branch=main,ro || bail 'no mount'
ok 'a mount reads in its own zone' wait_for 60 reads_at r ".zone == \"$standby\""
is "$(json_of '[.pageservers[] | select(.reads_first).zone]' pagefs status "$T/r")" \
    "[\"$standby\"]" '... and nowhere else'
says "zone $standby, stands by, and answers reads.*commits survive.*reads survive" \
    'the status says that all survives' pagefs cluster status -V "$T/r"
ok '... and so do the metrics' shows "$owner" 'pagefs_zone_loss_reads_survive{volume="shop"} 1'

# ---- each zone is lost ---------------------------------------------------------------------------

# Both note their progress, and end at their first error.
spawn python3 -c 'import itertools, os, sys, time
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
for n in itertools.count(1):
    os.write(fd, b"%d\n" % n)
    os.fsync(fd)
    print(n, flush=True)
    time.sleep(0.02)' "$T/w/numbers"
writer=$! synced=$T/spawn.$!.log
read_on() { while diff -r "$T/data" "$T/r/data"; do echo right && sleep 0.2; done; }
spawn read_on
reader=$! compared=$T/spawn.$!.log
count() { grep -cx '[0-9]*\|right' "$1"; }
has_passed() { test "$(count "$1")" -gt "$2"; }
# A new branch needs an owner, and has all that was acknowledged.
all_goes_on() {
    local n
    wait_for 60 has_passed "$synced" $(($(count "$synced") + 3)) &&
        wait_for 60 has_passed "$compared" $(($(count "$compared") + 1)) &&
        n=$(count "$synced") && mkdir "$T/w/.pagefs/branches/$1" &&
        cmp <(seq "$n") <(head -n "$n" "$T/w/.pagefs/branches/$1/numbers")
}

for zone in a b c; do
    end_process KILL "${keeper_pid[$zone]}" "${pid[$zone]}"
    ok "zone $zone is lost: commits and reads go on" all_goes_on "without-$zone"
    if test "$zone" = "$owner"; then
        is "$(readers_of shop | cut -d' ' -f1)" "$standby" '... the standby has the volume'
        ok '... silence is no answer about the next loss' loss_is /shop false,false,false,false
        ok '... also in the metrics' shows "$standby" 'pagefs_zone_loss_commits_known 0'
    fi
    zone_up "$zone" && wait_for 60 all_is_well || bail "zone $zone doesn't come back"
done
ok 'neither has seen an error' eval "alive $writer && alive $reader"
end_process TERM "$writer" "$reader"
n=$(count "$synced")
mount_cold after shop "branch=main,ro,zone=$standby" || bail 'no mount'
ok 'nothing that was acknowledged is lost' cmp <(seq "$n") <(head -n "$n" "$T/after/numbers")

# ---- a change of members -------------------------------------------------------------------------

change() { pagefs safekeeper "$@" -V "$url/shop"; }
keeper_start d --zone a
fails 0 'warning: after this change, commits would STOP with the loss of zone a' \
    'a second safekeeper in a zone is warned of' change replace 3 "${keeper[d]}" --dry-run
ok '... and a dry run changes nothing' loss_is /shop true,true,true,true
fails 0 '^$' 'another in the same zone is not' change replace 1 "${keeper[d]}" --dry-run
end_process TERM "${keeper_pid[d]}"
keeper_start d --zone a --reserve 1000T
fails 0 'warning: after this change, it is UNKNOWN' '... unless its disk is full' \
    change replace 1 "${keeper[d]}" --dry-run
end_process TERM "${keeper_pid[d]}"
keeper_start d --zone a
fails 0 '^pagefs safekeeper: warning' 'the change itself warns first' change add "${keeper[d]}"
ok '... and then the status says so' loss_is /shop false,true,false,true
says 'but in shop, commits would STOP with the loss of zone a' '... also that of all volumes' \
    pagefs cluster status -V "$url"

# Nobody is left whom the reader could ask for the new members. The pageservers' own safekeepers
# stay up, since a pageserver that can't reach those ceases to be a reader.
for id in 1 2 3; do quietly change remove $id || bail 'no change'; done
umount_vol "$T/after"
wait_for 60 reads_at r ".zone == \"$standby\"" || bail 'no copy'
umount_vol "$T/r"
hang "${pid[$standby]}" "$T/store/shop"
keeper_start e && quietly change replace 4 "${keeper[e]}" || bail 'no change'
end_process KILL "${keeper_pid[d]}"
kill -CONT "${pid[$standby]}"
write w 20000 && mount_cold late shop "branch=main,ro,zone=$standby" || bail 'no mount'
ok 'a reader that has missed the change of all members answers again' \
    wait_for 60 reads_at late ".zone == \"$standby\""

done_testing
