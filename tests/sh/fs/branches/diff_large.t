#!/bin/bash
# tier: full
# A diff whose answer has some 70 MB: a mounted volume tells it like one that isn't.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need python3

v=$T/v m=$T/m
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
ok 'a snapshot' pagefs -V "$v" snapshot create before
ok '... and then many names with long paths' python3 - "$m" <<'PY'
import os, sys
d = sys.argv[1]
for i in range(15):
    d += "/" + "d" * 240
    os.mkdir(d)
open(d + "/f", "w").close()
for i in range(18500):
    os.link(d + "/f", "%s/g%d" % (d, i))
PY
pagefs -V "$v" diff before main -H >"$T/mounted"
is "$(wc -l <"$T/mounted")" 18516 'the mount tells all of them'
ok 'unmounted' umount_vol "$m"
pagefs -V "$v" diff before main -H >"$T/unmounted"
ok '... they are the same' cmp "$T/mounted" "$T/unmounted"

# Every second page of a file: each is a range of its own.
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
ok 'every second page of a file' python3 - "$m/pages" <<'PY'
import sys
with open(sys.argv[1], "wb", 0) as f:
    for i in range(0, 4000, 2):
        f.seek(i * 8192)
        f.write(b"x" * 8192)
PY
is "$(pagefs -V "$v" diff before main -Hp | awk -F'\t' '$5 == "pages" { print $7 }')" \
    "$(seq -s, 0 2 3998)" 'is told of whole'

done_testing
