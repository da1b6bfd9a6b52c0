#!/bin/bash
# tier: full
# uring: yes
# FUSE over io_uring is used exactly where the kernel offers it. `make check-uring` makes it do so.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq python3 taskset

V=$T/volume M=$T/m
built=false offered=false
! grep -q io_uring_queue_init "$PAGEFS_BIN/mount.pagefs" || built=true
! grep -qs Y /sys/module/fuse/parameters/enable_uring || offered=$built
ok 'a volume' mkvol "$V"
for option in nouring supervise; do
    mount_vol "$V" "$M" -o $option
    json .uring false "not with $option" pagefs status --json "$V"
    umount_vol "$M"
done

at=127.0.0.1:$(free_port)
spawn pagefs-safekeeper --id 1 --data-dir "$T/sk" --listen "$at" --reserve 64M
keeper=$!
mount_vol "$V" "$M" -o "branch=main,safekeepers=$at" || bail 'no mount'
json .uring $offered "io_uring is offered: $offered" pagefs status --json "$V"
json .uring_built $built "the build has it: $built" pagefs status --json "$V"
$built || like "$(pagefs status "$V")" 'io_uring +off: .*liburing' '... and status says why not'

head -c 5M /dev/urandom >"$T/data"
read -ra cpus < <(python3 -c 'import os; print(*sorted(os.sched_getaffinity(0))[:4])')
for cpu in "${cpus[@]}"; do
    ok "CPU $cpu writes" taskset -c "$cpu" dd if="$T/data" of="$M/$cpu" bs=2M conv=fsync
done

# While the daemon is stopped, the kernel collects twelve fsyncs, and a mkdir behind them.
cat >"$T/burst.py" <<'END'
import os, signal, sys, threading, time
mount, answered, daemon = sys.argv[1], sys.argv[2], int(sys.argv[3])
files = [os.open(f"{mount}/w{i}", os.O_CREAT | os.O_WRONLY) for i in range(12)]
for fd in files:
    os.write(fd, b"x" * 8192)
os.kill(daemon, signal.SIGSTOP)
for fd in files:
    threading.Thread(target=os.fsync, args=(fd,)).start()
time.sleep(0.3)
threading.Timer(0.3, os.kill, (daemon, signal.SIGCONT)).start()
os.mkdir(f"{mount}/meanwhile")
os.mkdir(answered)
END
daemon=$(daemon_pid "$V")
kill -STOP $keeper
spawn taskset -c "${cpus[0]}" python3 "$T/burst.py" "$M" "$T/answered" "$daemon"
burst=$!
ok 'while twelve fsyncs of one CPU wait, its other requests are answered' \
    wait_for 60 test -d "$T/answered"
kill -CONT $keeper
ok '... and they return in the end' wait $burst

ok 'the daemon is killed, and mounted again' crash_and_mount "$V" "$M" -o branch=main
for cpu in "${cpus[@]}"; do
    ok "CPU $cpu reads it back" taskset -c "$cpu" cmp "$T/data" "$M/$cpu"
done
ok 'SIGTERM ends it' end_process TERM "$(daemon_pid "$V")"
not_ok '... and its mount' grep -q " $M " /proc/mounts

done_testing
