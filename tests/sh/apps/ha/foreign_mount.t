#!/bin/bash
# tier: full
# While pagefs ha waits for its mount, another volume is mounted on the same directory, as by an old
# line in /etc/fstab. That volume must not be used, nor removed as the mount's temporary directory.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need_namespace
hide /var/log 755
served_plain_up && mkvol "$T/other" || bail 'no volumes'

# The mount waits for a reader of its log.
mkdir "$T/m" && mkfifo "$T/log"
spawn pagefs ha mount "pagefs://$ps_address" "$T/m" --timeout 2s -o "log=$T/log,local=$T/local"
ha=$!
wait_for 60 compgen -G "$T/local.ro-*/volume" || bail "no mount begins: $(<"$T/spawn.$ha.log")"
mount_vol "$T/other" "$T/m" -o branch=main
wait_for 60 ended "$ha"
like "$(<"$T/spawn.$ha.log")" 'something else was mounted' 'the other mount is refused'
ok '... and stays' mountpoint -q "$T/m"
umount_vol "$T/m"
ok '... as does its volume' pagefs check "$T/other"
done_testing
