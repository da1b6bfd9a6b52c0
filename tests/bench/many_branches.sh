# shellcheck shell=bash
# What a branch costs when a volume has many. The served volume is in object storage, with two
# pageservers and the safekeepers of volumes.sh.

many_dir=$T/volumes
declare -A many_pid

# many_cpu_ms PID…: their CPU time together
many_cpu_ms() {
    python3 -c 'import ctypes, sys, time
clock, total = ctypes.c_int(), 0
for pid in sys.argv[1:]:
    assert ctypes.CDLL(None).clock_getcpuclockid(int(pid), ctypes.byref(clock)) == 0
    total += time.clock_gettime(clock.value)
print(total * 1000)' "$@"
}
many_await_upload() { sleep 7; }

# many_pageserver NAME PORT LOGGED-WHEN-READY
many_pageserver() {
    spawn pagefs-pageserver "file://$many_dir/store" --listen "127.0.0.1:$2" \
        -o "standby,local=$many_dir/$1,safekeepers=$volumes_keepers"
    many_pid[$1]=$!
    wait_for 60 grep -q "$3" "$T/spawn.$!.log" || die "$(tail -n2 "$T/spawn.$!.log")"
}

many_start() {
    volumes_start_safekeepers
    pagefs init -q "file://$many_dir/store" || die 'no volume'
    many_pageserver active "$volumes_port" 'is served at'
    many_pageserver standby $((volumes_port + 1)) 'standing by while'
    mkdir "$many_dir/served"
    mount.pagefs "$volumes_url" "$many_dir/served" </dev/null \
        -o "nodiskcache,local=$many_dir/mount.local,log=$many_dir/log" || die 'no mount'
    many_pid[mount]=$(volumes_daemon mount) many_pid[sk1]=${volumes_keeper_pids[0]}
    adopt "${many_pid[mount]}"
    volumes_pid=${many_pid[active]}
}

many_stop() {
    umount "$many_dir/served" && wait_for 60 ended "${many_pid[mount]}" || die 'it is not unmounted'
    end_process KILL "${many_pid[standby]}"
    volumes_stop
}

# many_create MOUNT FIRST LAST: not by mkdir, which would also open them
many_create() {
    seq -f b%g "$2" "$3" | xargs -n1 pagefs -V "$1" branch create >/dev/null || die 'no branches'
}

# many_time_creations SYSTEM MOUNT PID…
many_time_creations() {
    local count before made=0
    for count in 10 1000 10000; do
        many_create "$2" $((made + 1)) "$count"
        many_await_upload
        before=$(many_cpu_ms "${@:3}") made=$((count + 200))
        many_create "$2" $((count + 1)) "$made"
        many_await_upload
        system=$1 result "branches-$count" "$(calc "($(many_cpu_ms "${@:3}") - $before) / 200")"
    done
}

case_branches-many() {
    many_start
    many_time_creations served "$many_dir/served" "${many_pid[@]}"
    many_stop
    mkvol "$T/many.volume" && mkdir "$T/many" &&
        mount.pagefs "$T/many.volume" "$T/many" </dev/null || die 'no local mount'
    many_time_creations pagefs "$T/many" "$(daemon_pid "$T/many.volume")"
    quietly pagefs umount "$T/many" || die 'it is not unmounted'
}
