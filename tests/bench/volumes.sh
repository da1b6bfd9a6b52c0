# shellcheck shell=bash
# One pageserver for many volumes, in a store: what idle ones cost.

volumes_count=${BENCH_VOLUMES:-1000}
volumes_seconds=40 # for which closed volumes are watched
volumes_port=$((pageserver_ports + 11))
volumes_url=pagefs://127.0.0.1:$volumes_port

# Safekeepers of their own, since those of other cases would keep these journals until the end.
volumes_start_safekeepers() {
    local i at=()
    volumes_keeper_pids=()
    mkdir -p "$T/volumes/store"
    for i in 1 2 3; do
        at+=("127.0.0.1:$((volumes_port + 1 + i))")
        spawn pagefs-safekeeper --id "$i" --data-dir "$T/volumes/sk$i" --listen "${at[-1]}" --trim
        volumes_keeper_pids+=("$!")
        wait_for 20 "$PAGEFS_TEST_TOOLS/skreport" "${at[-1]}" || die 'no safekeeper'
    done
    volumes_keepers=$(IFS=+ && echo "${at[*]}")
}

# volumes_start CLOSE-AFTER
# It is insecure, on loopback: to look up each connection's user would take most of the set-up.
volumes_start() {
    local given=safekeepers=$volumes_keepers,local=$T/volumes/local,cache_dir=$T/volumes/cache
    given+=,insecure,metrics=127.0.0.1:$((volumes_port + 1))
    spawn pagefs-pageserver --volumes "file://$T/volumes/store" --close-after "$1" \
        --listen "127.0.0.1:$volumes_port" -o "$given"
    volumes_pid=$!
    wait_for 60 pagefs volume list -V "$volumes_url" ||
        die "no pageserver: $(tail -n2 "$T/spawn.$volumes_pid.log")"
}

volumes_stop() {
    local id
    for id in "$volumes_pid" "${volumes_keeper_pids[@]}"; do end_process KILL "$id"; done
    rm -rf "$T/volumes"
}

volumes_create() { pagefs volume create "$volumes_url/$1" >/dev/null; }

# volumes_mount NAME [URL]: on $T/volumes/NAME, with nothing in any cache of its own
volumes_mount() {
    local point=$T/volumes/$1
    mkdir -p "$point"
    mount.pagefs "${2-$volumes_url}/$1" "$point" </dev/null \
        -o "branch=main,$mount_options,nodiskcache,local=$point.local,log=$T/volumes/log"
}

volumes_daemon() { sed -n 's/^pid=//p' "$T/volumes/$1".local.ro-*/lock; }

# volumes_umount NAME
volumes_umount() {
    local id
    id=$(volumes_daemon "$1")
    umount "$T/volumes/$1" && wait_for 60 ended "$id"
}

# ---- idle volumes --------------------------------------------------------------------------------

# volumes_each COMMAND: for each volume, a few at a time
volumes_each() {
    local first i ids=() id
    for first in 1 2 3 4 5 6 7 8; do
        (for ((i = first; i <= volumes_count; i += 8)); do "$1" "v$i" || exit; done) &
        ids+=("$!")
    done
    for id in "${ids[@]}"; do
        wait "$id" || die "$1 has failed: $(tail -n2 "$T/spawn.$volumes_pid.log")"
    done
}

volumes_write_once() {
    volumes_create "$1" && volumes_mount "$1" &&
        dd if=/dev/urandom of="$T/volumes/$1/file" bs=64k count=1 conv=fsync status=none &&
        volumes_umount "$1"
}
volumes_look_at() { pagefs branch list -V "$volumes_url/$1" >/dev/null; }

volumes_are_open() {
    curl -fsS "http://127.0.0.1:$((volumes_port + 1))/metrics" |
        awk -v n="$1" '$1 == "pagefs_volumes_open" { found = $NF == n } END { exit !found }'
}

volumes_ticks() { awk '{ print $14 + $15 }' "/proc/$volumes_pid/stat"; }

# volumes_watch ROW SECONDS: the most memory and threads that are seen, and the CPU time
volumes_watch() {
    local ticks start i
    ticks=$(volumes_ticks) start=$(now_ns)
    for ((i = 0; i < 4 * $2; i++)); do
        cat "/proc/$volumes_pid/status"
        sleep 0.25
    done >"$T/volumes/status"
    ticks=$(($(volumes_ticks) - ticks))
    result "$1-cpu" "$(calc "100 * $ticks / $(getconf CLK_TCK) / $(seconds_from "$start")")"
    result "$1-memory" "$(awk '/^VmRSS/ && $2 > n { n = $2 } END { print n / 1024 }' \
        "$T/volumes/status")"
    result "$1-threads" "$(awk '/^Threads/ && $2 > n { n = $2 } END { print n }' \
        "$T/volumes/status")"
}

# All are written while none closes. A second pageserver then opens each, and closes it soon. It
# surveys closed volumes after five times as long, so the time that is watched includes a survey.
case_volumes-idle() {
    local close_after=$(((volumes_seconds + 4) / 5))
    volumes_start_safekeepers
    volumes_start 1h
    volumes_each volumes_write_once
    volumes_are_open "$volumes_count" || die 'not all volumes are open'
    sleep 10 # until the last writes are published
    result volumes-count "$volumes_count"
    volumes_watch volumes-open $(((volumes_seconds + 3) / 4))
    end_process TERM "$volumes_pid"

    volumes_start "${close_after}s"
    volumes_each volumes_look_at
    wait_for 120 volumes_are_open 0 || die 'the volumes do not close'
    volumes_watch volumes-closed $((5 * close_after))
    volumes_stop
    remark "volumes-idle: closed ones are surveyed every $((5 * close_after)) s; by default, 300."
}
