#!/bin/bash
# tier: full
# A chroot or a minimal image may have no /etc/mtab, without which fusermount3 unmounts nothing.
. "$(dirname "$0")/../../dev_lib.sh"
developer
mkdir "$T/dev/upper" "$T/dev/work" &&
    mount -t overlay -o "lowerdir=/etc,upperdir=$T/dev/upper,workdir=$T/dev/work" overlay /etc &&
    rm -f /etc/mtab || bail 'no private /etc'

quietly dev init shop.dump && url=$(dev up) || bail 'no project'
volume=$(project_dir)/volume
pg_kill9 "$(me head -n1 "${volume%/*}/mount/branches/main/data/postmaster.pid")" ||
    bail 'no server to kill'
kill9_daemon "$volume"
outputs 'a project whose mount was killed starts again' "$url" dev up
outputs '... with its rows' 3 at "$url" "$count"
dev stop && me cp -a "$volume" "$T/home/copy" || bail 'no copy of the volume'

outputs 'a query mounts a volume for itself' 3 \
    me env -u PGUSER pagefs psql -V "$T/home/copy" main -Atc "$count"
not_ok '... and leaves no mount behind' findmnt --source "$T/home/copy"
done_testing
