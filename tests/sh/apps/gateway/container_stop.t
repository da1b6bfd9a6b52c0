#!/bin/bash
# tier: quick
# The exit status of the container's script, with stand-ins for the programs that it runs.
. "$(dirname "$0")/../../lib.sh"
need_namespace
hide /srv 755 && mkdir -p /srv/pagefs/branches/main/data "$T/bin" || bail 'no directories'

cat >"$T/bin/pagefs" <<'END'
#!/bin/bash
case "${0##*/} $1" in
pagefs-gateway*) test -z "$GATEWAY" || exit "$GATEWAY" && kill $PPID ;;
*umount*) test -z "$AGAIN" || kill $PPID && exit "${UMOUNT-0}" ;;
esac
END
chmod +x "$T/bin/pagefs"
for name in pagefs-gateway {mkfs,mount}.pagefs umount mkdir install setpriv; do
    ln -s pagefs "$T/bin/$name"
done
status_with() {
    env PATH="$T/bin:$PATH" "$@" bash "$top/packaging/container/all-in-one.sh"
    echo $?
}

outputs 'a clean stop succeeds' 0 status_with
outputs 'one that leaves something unsaved fails' 16 status_with UMOUNT=16
outputs '... also after a second signal' 16 status_with UMOUNT=16 AGAIN=yes
outputs "a clean unmount doesn't hide the gateway's failure" 1 status_with GATEWAY=1
done_testing
