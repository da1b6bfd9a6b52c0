#!/bin/bash
# tier: full
# More temporary files get passthrough than the disk has gigabytes. They are stopped at the limit,
# and if they fill the disk because nobody looks, the volume can still be written.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq mkfs.ext4 lsattr python3

disk=$T/disk v=$T/disk/volume m=$T/m
spills=$m/base/pgsql_tmp scratch=$v/pagefs-scratch
mkdir "$disk" && truncate -s 5G "$T/image" &&
    mkfs.ext4 -q -m 15 -N 1000 -J size=4 -E lazy_journal_init "$T/image" &&
    mount -o loop "$T/image" "$disk" || skip_all 'no loop device'

# Like a hash join, it keeps many files open. It answers each line with "ok" or the error.
cat >"$T/join.py" <<'END'
import errno, os, sys
open("/proc/self/comm", "w").write("postgres")
files = [os.open(f"{sys.argv[1]}/pgsql_tmp1.{i}", os.O_RDWR | os.O_CREAT) for i in range(20)]
def write(mib):
    for i in range(mib):
        os.write(files[i % 20], b"x" * 2**20)
def empty():
    for fd in files:
        os.ftruncate(fd, 0), os.lseek(fd, 0, 0)
for line in sys.stdin:
    try:
        eval(line)
        print("ok", flush=True)
    except OSError as error:
        print(errno.errorcode[error.errno], flush=True)
END
cp "$(python3 -c 'import sys; print(sys.executable)')" "$T/postgres"

of_status() { json_of "$1" pagefs status "$m"; }
ask() { out= && echo "$1" >&"${join[1]}" && read -r -t 120 out <&"${join[0]}"; }
answers() { ask "$2"; is "$out" "$1" "$3"; } # WANTED CALL NAME
frozen() { test "$(lsattr -l "$scratch" | grep -c Immutable)" = "$1"; }
# leave MIB: another program takes the rest of the disk
leave() { fallocate -l $(($(df -m --output=avail "$disk" | tail -n1) - $1))M "$disk/other"; }
commits() { dd if=/dev/urandom of="$m/table" bs=1M count=24 conv=fsync status=none; }

# begin [OPTION]
begin() {
    rm -f "$disk/other"
    mount_vol "$v" "$m" -o "branch=main${1:+,$1}" && rm -rf "$spills" &&
        mkdir -p "$spills" "$m/global" && touch "$m"/{postmaster.pid,global/pg_control} ||
        bail 'no mount'
    coproc join { exec "$T/postgres" "$T/join.py" "$spills"; }
    joiner=$! && adopt $!
    ask 'write(20)'
}
end_join() { end_process KILL "$joiner"; wait "$joiner"; } 2>/dev/null

mkvol "$v" || bail 'no volume'
begin supervise
adopt "$(of_status .supervisor.pid)"
test "$(of_status .scratch.files)" = 20 || bail 'no scratch files'
test "$(of_status .scratch.passthroughs)" != 0 || skip_all 'the kernel has no passthrough'
is "$(of_status .scratch.passthrough_files)" 20 '20 files are in passthrough on a disk of 5 GiB'
ok 'a restart' pagefs restart "$m"
answers ok 'write(20)' '... after which they grow'

# Growing a file behind the mount's back is what passthrough does, but this takes no time.
large=$(find "$scratch" -name '*-*-*' | sort | tail -n1)
fallocate -l "$(of_status .scratch.limit_bytes)" "$large"
ok 'at the limit they are frozen' wait_for 60 frozen 20
answers EPERM 'write(1)' '... so a write fails'
is "$(head -c3 "$spills/pgsql_tmp1.5")" xxx '... they keep their data'
ok '... and the volume can be written' commits
end_process KILL "$(of_status .pid)"
ok '... also after a crash' commits
ok '... when they are frozen again' wait_for 60 frozen 20
answers ok 'empty()' 'they can be truncated'
ok '... which thaws them' wait_for 60 frozen 0
answers ok 'write(20)' '... and they grow again'
end_join
ok 'the ballast goes when they are closed' wait_for 60 test ! -e "$scratch/ballast"
pagefs umount "$m"

PAGEFS_FAILPOINT=scratch-watch:1:hang begin
kill -STOP "${daemon_of[$m]}" # or any look at the disk might freeze them first
leave 30
answers ENOSPC 'write(100)' "without the watch they fill the disk, but not root's part"
kill -CONT "${daemon_of[$m]}"
ok '... and still the volume can be written' commits
answers EPERM 'write(1)' "... in space that they can't take"
kill9_daemon "$v"
end_join
umount_vol "$m"
ok 'a killed mount leaves them frozen' frozen 20

begin scratch_size=2500M
ok '... and the next one removes them' frozen 0
is "$(of_status .scratch.passthrough_files)" 1 'with scratch_size, each loan has a reservation'
end_join
umount_vol "$m"
ok 'the volume is clean' pagefs check "$v"
done_testing
