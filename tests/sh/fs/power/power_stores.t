#!/bin/bash
# tier: quick
# sanitizers: address
# What was stored in file:// survives a power cut: backups with their generations, a restored
# volume, and the home of a volume whose machine is lost.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/power.sh"
. "$(dirname "$0")/../../remote.sh"
need jq

v=$T/v m=$T/m backup=file://$disk/backup s=file://$disk/home
mkdir "$disk/backup" "$disk/home"
# Each day has a layer, and journal after it.
work() { # VOLUME DAY
    head -c 100000 /dev/urandom | tee "$T/noise" >"$m/noise" && quietly pagefs gc -V "$1" &&
        echo "$2" >"$m/day" && sync "$m/day"
}
has() { # VOLUME DAY NAME
    outputs "$3" "$2" pagefs cat -V "$1" main:day
    says ': clean' '... and is whole' pagefs check "$1"
}

mkvol "$v" && mount_vol "$v" "$m" -o branch=main || bail 'no mount'
for day in monday tuesday; do work "$v" "$day" && quietly pagefs backup create "$v" "$backup"; done
umount_vol "$m"
quietly pagefs backup restore "$backup" "$disk/restored"
quietly mkfs.pagefs "$s" && on machine "$m" -o branch=main && work "$T/machine" wednesday &&
    wait_for 60 sent "$T/machine" || bail 'no volume in a store'

cut_power "${daemon_of[$m]}"
umount_vol "$m"
has "$backup" tuesday 'the backup has the last day'
has "$backup/.generations/1" monday 'its earlier generation has the day before'
has "$disk/restored" tuesday 'the restored volume has the last day'
has "$s" wednesday "a volume's home has what was uploaded"
done_testing
