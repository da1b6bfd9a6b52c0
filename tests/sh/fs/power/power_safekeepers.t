#!/bin/bash
# tier: quick
# sanitizers: address
# What safekeepers have acknowledged survives a power cut of all of them, without the writer's disk.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/power.sh"
. "$(dirname "$0")/../../quorum.sh"

m=$T/m ackcheck=$PAGEFS_TEST_TOOLS/ackcheck
start_all() { for i in 1 2 3; do sk_start "$i" --reserve 64M || bail 'no safekeeper'; done; }

certificates
for i in 1 2 3; do
    # shellcheck disable=SC2004,SC2034 # quorum.sh has it, by names
    sk_dir[$i]=$disk/sk$i
    sk_make "$i" "127.0.0.1:$(free_port)"
done
start_all
mkvol "$T/first" && mount_vol "$T/first" "$m" -o "$(sk_option)" || bail 'no mount'
quietly pagefs branch create dev -V "$T/first"
quietly "$ackcheck" write "$m/branches/main" "$T/acks" 1 1
echo last >"$m/branches/dev/note" && sync "$m/branches/dev/note"

cut_power "${sk_pid[@]}" "${daemon_of[$m]}"
umount_vol "$m"
start_all
mount_vol "$T/second" "$m" -o "$(sk_option)" || bail 'another machine has no mount'
ok 'another machine has all that was acknowledged' "$ackcheck" verify "$m/branches/main" "$T/acks"
outputs '... and the last write of a new branch' last cat "$m/branches/dev/note"
done_testing
