# shellcheck shell=bash disable=SC2154 # variables are shared with lib.sh and the tests
# Disks that fail while programs use them. Sourced after lib.sh.

need_mounts
need mkfs.ext4 losetup python3 curl

# new_disk NAME…: an ext4 of its own on $T/NAME.
new_disk() {
    local name
    for name; do
        mkdir "$T/$name" && truncate -s 1G "$T/$name.image" &&
            mkfs.ext4 -q -m0 -N 2000 -J size=4 -E lazy_journal_init=1,nodiscard "$T/$name.image" ||
            bail 'no filesystem'
        mount -o loop,noinit_itable "$T/$name.image" "$T/$name" 2>"$T/.err" ||
            skip_all "needs loop devices and ext4: $(head -n1 "$T/.err")"
    done
}

# fail_disk NAME: from now on, it answers with EIO.
fail_disk() {
    python3 -IS "$top/tests/sh/fs/power/shut_down.py" "$T/$1" "$T/$1.image" ||
        bail "the disk can't be shut down"
}

commit() { echo "$2" | dd of="$1" conv=fsync status=none; }

# fetch ADDRESS PAGE [ARG…]
fetch() { curl -s --noproxy '*' -m 30 "${@:3}" "http://$1/$2"; }
is_unhealthy() { test "$(fetch "$1" 'health?of=process' -o /dev/null -w '%{http_code}')" = 503; }
reports_disk() { grep -q '^pagefs_problems{kind="journal"} [1-9]' <<<"$(fetch "$1" metrics)"; }

# ends_for_its_disk NAME PID LOG
ends_for_its_disk() {
    ok "$1 ends" wait_for 120 ended "$2" || return
    wait "$2"
    is $? 1 '... with exit status 1'
    # While it ends, a safekeeper may also fail to save its state on that disk.
    like "$(grep -v "can't save the commit position" "$3" | tail -n1)" \
        'the disk under .* has failed' '... and says why'
}
