#!/bin/bash
# tier: integration
# sanitizers: address
# Tightening a permission also protects the past: snapshots/ shows users only their own files.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq setpriv setfattr

export PAGEFS_VOLUME=$T/m
main=$T/m/branches/main
mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o log="$T/log" || bail 'no mount'
echo key >"$main/server.key" && setfattr -n user.note -v secret "$main/server.key" &&
    mkdir "$main/dumps" && echo customers >"$main/dumps/shop.sql" &&
    echo token >"$main/leaked" && install -d -o nobody -m 750 "$main/home" &&
    as_nobody sh -c "echo mine >'$main/home/notes' && chmod 640 '$main/home/notes'" &&
    mkdir "$T/m/snapshots/monday" || bail 'no files'
moment=$(pagefs snapshot list --json | jq -r '.snapshots[0].lsn | sub("/"; "-")')
chmod 600 "$main/server.key" && chmod 700 "$main/dumps" && rm -r "${main:?}"/{leaked,home}
denied() { fails 1 'Permission denied' "$@"; }

for past in "$T/m/snapshots/main@$moment" "$T/m/snapshots/monday"; do
    # Root reads first, so that the kernel has everything in its caches.
    outputs "root reads ${past##*/}" $'key\ncustomers\ntoken' \
        cat "$past"/{server.key,dumps/shop.sql,leaked}
    quietly ls "$past/dumps"
    denied '... another user reads no file that is private now' as_nobody cat "$past/server.key"
    denied '... nor its attribute' as_nobody getfattr -n user.note "$past/server.key"
    denied '... nor a file in a private directory' as_nobody cat "$past/dumps/shop.sql"
    denied '... nor its names' as_nobody find "$past/dumps"
    denied '... nor a file that was deleted' as_nobody cat "$past/leaked"
done
ok 'the log says what to do' grep -q 'needs a grant: pagefs allow' "$T/log"

install -d -o nobody "$T/back"
ok 'users get their own files back' as_nobody cp -a "$past/home" "$T/back"
is "$(stat -c %a "$T/back/home"{,/notes} && cat "$T/back/home/notes")" $'750\n640\nmine' \
    '... as they were'

stranger=(setpriv --reuid nobody --regid nogroup)
outputs 'a backup program with the capability to read everything does' key "${stranger[@]}" \
    --clear-groups --inh-caps +dac_read_search --ambient-caps +dac_read_search \
    cat "$past/server.key"

quietly pagefs allow nobody list
denied "a grant to list doesn't open the past" as_nobody cat "$past/server.key"
quietly pagefs allow @daemon
outputs 'a grant to create branches does, also for a group' key \
    "${stranger[@]}" --groups daemon cat "$past/server.key"
outputs '... among thousands' key \
    "${stranger[@]}" --groups "daemon,$(seq -s, 70000 73000)" cat "$past/server.key"
quietly pagefs unallow @daemon
denied '... until it is revoked' "${stranger[@]}" --groups daemon cat "$past/server.key"
done_testing
