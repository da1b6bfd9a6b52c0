#!/bin/bash
# tier: full
# What a mount needs to be given to a container: it leads to nothing but its branch, notices writers
# that it can't see, and fences only the writer that it was told to.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-pageserver pagefs-safekeeper jq python3 curl unshare
unshare --pid --fork true 2>"$T/.err" || skip_all 'needs pid namespaces'

ok 'a pageserver serves the volume' served_plain_up || bail 'nothing to test'
url=pagefs://$ps_address

# ---- isolate -------------------------------------------------------------------------------------

# by_handle MOUNT NODE: the inode number of a node that is opened by a file handle.
by_handle() {
    python3 - "$@" <<'PY'
import ctypes, os, struct, sys
node, libc = int(sys.argv[2]), ctypes.CDLL(None, use_errno=True)
handle = struct.pack("IiIII", 12, 0x81, node >> 32, node & 0xFFFFFFFF, 0)
fd = libc.open_by_handle_at(os.open(sys.argv[1], os.O_RDONLY), handle, os.O_RDONLY)
print(os.fstat(fd).st_ino if fd >= 0 else os.strerror(ctypes.get_errno()))
PY
}

elsewhere all branch=main && echo secret >"$T/all/secret" || bail 'no mount'
quietly pagefs snapshot create -V "$T/all" before && rm "$T/all/secret"
echo mine >"$T/all/file"
quietly pagefs branch create -V "$T/all" dev
main_root=$(stat -c %i "$T/all") main_file=$(stat -c %i "$T/all/file")

fails 1 'isolate: say what to mount' 'isolate needs a branch' mount.pagefs "$v" "$T" -o isolate
elsewhere open ro,branch=dev
is "$(by_handle "$T/open" "$main_file")" "$main_file" 'a file handle reaches any branch'
umount_vol "$T/open"
for options in branch=dev ro,branch=dev snapshot=before; do
    elsewhere one "isolate,$options" || bail 'no mount'
    outputs "isolate,$options: .pagefs is empty" '' ls -A "$T/one/.pagefs"
    for path in branches branches/main snapshots/before snapshots/main@-1s; do
        not_ok "... $path isn't there" test -e "$T/one/.pagefs/$path"
    done
    for node in "$main_root" "$main_file" 2 3; do
        is "$(by_handle "$T/one" "$node")" 'Stale file handle' "... node $node isn't either"
    done
    says 'mine|secret' '... its own files are' grep -rh . "$T/one"
    ok '... and commands find it' pagefs status "$T/one"
    umount_vol "$T/one"
done
umount_vol "$T/all"

# ---- writers that it can't see -------------------------------------------------------------------

# blind OPTIONS: mount in a pid namespace, from which this shell can't be seen.
blind() {
    health=127.0.0.1:$(free_port)
    mkdir -p "$T/blind"
    spawn unshare --pid --fork --kill-child mount.pagefs -f "$url" "$T/blind" \
        -o "local=$T/blind.state,metrics=$health,branch=main,$1"
    daemon_of[$T/blind]=$!
    wait_for 60 test -e "$T/blind/file" || bail 'no mount'
}
health() { curl -s -w '%{http_code}' "http://$health/health"; }
append() { echo more >>"$1"; }

blind norefuse_unseen
cat "$T/blind/file" >"$T/.out"
like "$(health)" '200$' 'unseen readers do no harm'
: >>"$T/blind/file"
like "$(health)" 'hostPID.*503$' 'an unseen writer fails the health check before it has written'
says 'another pid namespace.*hostPID' '... and status says why' \
    json_of '.problems[].text' pagefs status "$T/blind"
umount_vol "$T/blind"

blind refuse_unseen
fails 1 'not permitted' 'refuse_unseen: it opens no file for writing' append "$T/blind/file"
fails 1 'not permitted' '... and makes none' append "$T/blind/new"
outputs '... so nothing was written' mine grep -rh . "$T/blind"
like "$(health)" 'hostPID.*503$' '... and the health check says why'
umount_vol "$T/blind"

# ---- taking over from one writer -----------------------------------------------------------------

elsewhere a branch=main,writer=a,refuse_unseen,supervise || bail 'no mount'
adopt "$(json_of .supervisor.pid pagefs status "$T/a")"
ok 'a writer in a container is seen' unshare --pid --fork sh -c "echo a >>'$T/a/file'"
quietly pagefs restart "$T/a"
daemon_of[$T/a]=$(served_pid a) && adopt "${daemon_of[$T/a]}"
sync "$T/a/file"

# A stand-in for Postgres, as the first process of a container.
cp "$(command -v bash)" "$T/postgres" && mkdir "$T/container" && mkfifo "$T/never"
spawn env --default-signal=QUIT unshare --pid --mount --fork --kill-child sh -c "
    mount --bind '$T/a' '$T/container' &&
    cd '$T/container' && exec '$T/postgres' -c 'trap exit QUIT; : >$T/up; read -r <>$T/never'"
server=$!
wait_for 60 test -e "$T/up" || bail 'no server'

fails 32 'another mount.*writes to it' "takeover_from leaves other writers alone" \
    elsewhere b branch=main,writer=b,takeover_from=x+y
ok '... which go on' sync "$T/a/file"
ok 'it fences the one that it names, also after a restart' \
    elsewhere b branch=main,writer=b,takeover_from=x+a
outputs '... and has all that was synced' $'mine\na' cat "$T/b/file"
ok 'Postgres in another container is stopped' wait_for 60 ended "$server"
fails 1 'Stale file handle' '... and a probe that opens a file fails' head -c1 "$T/a/file"
fails 32 'another mount.*writes to it' 'the same takeover comes too late for a second mount' \
    elsewhere c branch=main,writer=c,takeover_from=a
ok '... and the first goes on' sync "$T/b/file"
umount_vol "$T/a"
umount_vol "$T/b"

done_testing
