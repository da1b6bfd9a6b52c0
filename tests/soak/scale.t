#!/bin/bash
# soak: only by name
# Runs SCALE_GIB of pages through each kind of mount in SCALE_MOUNTS, with updates, a copy, backups
# and expiry, and compares what they read with what was written. For each phase and process it
# prints the seconds of CPU, the calls that read, the MiB read and written by such calls (those from
# and to the kernel's FUSE, too), and the peak of resident memory. Run it at two sizes to see what
# grows faster than the job.
#
# The pages take a hundredth of their size or less, a few times over, in TMPDIR. The journals of
# mounts and safekeepers are in memory, at most 5 GiB. The caches are scaled down: 8 MiB of indexes
# are to 256 GiB what 256 MiB are to 8 TiB. SCALE_OPTIONS replaces that option.
. "$(dirname "$0")/../sh/lib.sh"
need_root
need_mounts
need pagefs-safekeeper pagefs-pageserver python3

gib=${SCALE_GIB:-1}
mib=$((gib * 1024))
caches=${SCALE_OPTIONS:-block_cache=1M}
samples=20000
pages=${PAGEFS_TEST_TOOLS:?is set by the Makefile}/bigpages

# ---- measuring -----------------------------------------------------------------------------------

declare -A process # name -> id

# counts ID [FIELD]: ticks of CPU, calls that read, bytes read and written.
counts() {
    awk -v at="${2:-14}" 'FILENAME ~ /stat$/ { ticks = $at + $(at + 1) } { io[$1] = $2 }
        END { print ticks, io["syscr:"], io["rchar:"], io["wchar:"] }' "/proc/$1/stat" "/proc/$1/io"
}

peak_of() { awk '$1 == "VmHWM:" { print $2 }' "/proc/${process[$1]}/status"; }

# report PHASE PROCESS BEFORE AFTER PEAK_KIB
report() {
    diag "$(awk -v name="$kind $1" -v process="$2" -v hz="$(getconf CLK_TCK)" '{
        printf "%-28s %-10s %8.1f s %9.0f reads %9.1f MiB read %9.1f MiB written %5.0f MiB peak\n",
            name, process, ($5 - $1) / hz, $6 - $2, ($7 - $3) / 2^20, ($8 - $4) / 2^20, $9 / 1024
    }' <<<"$3 $4 $5")"
}

with_peak() {
    python3 -c '
import resource, subprocess, sys
code = subprocess.call(sys.argv[2:])
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss, file=open(sys.argv[1], "w"))
sys.exit(code)' "$T/peak" "$@" >"$T/out" 2>&1 || { diag "$(<"$T/out")" && return 1; }
}

all_ticks() {
    local id
    for id in "${process[@]}"; do counts "$id"; done | awk '{ n += $1 } END { print n }'
}

# A pageserver's status doesn't show its merges, so this also requires a second without work.
is_settled() {
    local before
    before=$(all_ticks)
    sleep 1
    (($(all_ticks) - before <= 3)) &&
        pagefs status -V "$D/m" --json |
        jq -e '[.. | .merge_total_bytes? // 0] | add == 0' >/dev/null
}

# phase NAME COMMAND…: the merges that it has begun count, too.
phase() {
    local name=$1 p command
    local -A before
    shift
    for p in "${!process[@]}"; do
        echo 5 >"/proc/${process[$p]}/clear_refs" # resets the peak
        before[$p]=$(counts "${process[$p]}")
    done
    command=$(counts $$ 16)
    ok "$kind: $name" with_peak "$@" || bail 'the later phases depend on it'
    report "$name" command "$command" "$(counts $$ 16)" "$(<"$T/peak")"
    until is_settled; do
        alive "${process[mount]}" || bail 'the mount has ended'
    done
    for p in "${!process[@]}"; do
        report "$name" "$p" "${before[$p]}" "$(counts "${process[$p]}")" "$(peak_of "$p")"
    done
}

# ---- the kinds of mounts: each sets $source and $options, and has its files in $D ----------------

# in_memory DIR: all such directories share one limit.
in_memory() {
    local dir
    dir=$(mktemp -d "$D/memory/XXXXXX") && mkdir -p "$1" && mount --bind "$dir" "$1"
}

begin_local() {
    source=$D/volume options=
    mkvol "$source" && cp -a "$source/branches/1/journal" "$D/memory/journal" &&
        mount --bind "$D/memory/journal" "$source/branches/1/journal"
}

begin_served() {
    local port=${SCALE_PORT:-$(free_ports 2)}
    source=pagefs://127.0.0.1:$port options=,local=$D/compute/volume
    mkdir "$D/store" && mkvol "file://$D/store" && in_memory "$D/compute" &&
        in_memory "$D/safekeeper" && mkdir "$D/owner" || return
    spawn pagefs-safekeeper --id 1 --data-dir "$D/safekeeper/data" --trim --reserve 64M \
        --listen "127.0.0.1:$((port + 1))"
    process[safekeeper]=$!
    wait_for 60 bash -c ": </dev/tcp/127.0.0.1/$((port + 1))" || return
    spawn pagefs-pageserver "file://$D/store" --listen "127.0.0.1:$port" \
        -o "local=$D/owner/volume,cache_dir=$D/owner/cache,cache_size=256,$caches" \
        -o "safekeepers=127.0.0.1:$((port + 1))"
    process[pageserver]=$!
    wait_for 60 grep -q 'serves the volume' "$T/spawn.$!.log"
}

# Without the kernel's cache, each read reaches the mount. Spinning would add idle calls.
mount_it() {
    mount.pagefs "$source" "$D/m" </dev/null \
        -o "cache=direct,spin=0,log=$D/log,$caches$options" || return
    daemon_of[$D/m]=$(cat "$D"/{,compute/}volume*/lock 2>/dev/null | sed -n 's/^pid=//p')
    process[mount]=${daemon_of[$D/m]}
    adopt "${process[mount]}"
}

mount_again() {
    umount_vol "$D/m" && mount_it || bail 'it is not mounted again'
    report mount mount '0 0 0 0' "$(counts "${process[mount]}")" "$(peak_of mount)"
}

has_garbage() {
    pagefs gc -V "$D/m" --dry-run --json |
        jq -e '.branches[0] | .reclaimed_bytes > .layer_bytes / 8' >/dev/null
}

end_it() {
    local dir
    umount_vol "$D/m" || return
    unset 'process[mount]'
    end_process TERM "${process[@]}"
    while read -r dir; do umount "$dir"; done < <(mounts_below "$D")
    rm -rf --one-file-system "$D"
}

# ---- the run -------------------------------------------------------------------------------------

for kind in ${SCALE_MOUNTS:-local served}; do
    D=$T/$kind process=()
    main=$D/m/branches/main copy=$D/m/branches/copy backup=file://$D/backup
    mkdir -p "$D/m" "$D/memory" "$D/backup"
    mount -t tmpfs -o size=5G tmpfs "$D/memory" && "begin_$kind" && mount_it || bail 'no mount'
    test "$kind" = local && original=$D/m || original=file://$D/store

    phase load "$pages" fill "$main" $mib
    mount_again
    phase 'first reads' "$pages" sample "$main" $mib 0 $((samples + 1))
    phase 'cold reads' "$pages" sample "$main" $mib 0 $samples
    phase 'updates 1' "$pages" update "$main" $mib 1
    phase copy pagefs branch create -V "$D/m" copy
    phase "copy's updates" "$pages" update "$copy" $mib 2
    phase 'backup 1' pagefs backup create "$original" "$backup"
    phase 'updates 2' "$pages" update "$main" $mib 2
    phase 'updates 3' "$pages" update "$main" $mib 3
    phase "copy's reads" "$pages" sample "$copy" $mib 2 $samples
    phase 'backup 2' pagefs backup create "$original" "$backup"
    phase "copy's deletion" pagefs branch delete -V "$D/m" copy

    # The last quarter of the files becomes garbage, along with all history.
    left=$(((gib - gib / 4) * 1024))
    for ((file = left / 1024; file < gib; file++)); do rm "$main/table.$file"; done
    sync "$main" && quietly pagefs retention -V "$D/m" --time 0 || bail 'no retention'
    mount_again # a served mount keeps the state below its memtables, and a minute longer
    for ((tries = 0; tries < 20 && gib >= 4; tries++)); do
        ! has_garbage || break
        sleep 10 # each look takes samples
    done
    phase 'gc --dry-run' pagefs gc -V "$D/m" --dry-run
    diag "$(tail -n4 "$T/out")"
    phase gc pagefs gc -V "$D/m" --now
    diag "$(tail -n6 "$T/out")"
    phase 'backup 3' pagefs backup create "$original" "$backup"
    phase "backup's expiry" pagefs backup expire --keep 1s "$backup"
    phase 'check of all' "$pages" check "$main" $left 3

    mkdir "$D/b"
    mount.pagefs "$backup" "$D/b" </dev/null \
        -o "ro,branch=main,cache=direct,local=$D/restored,cache_dir=$D/cache,cache_size=64,$caches"
    ok "$kind: the backup is right" "$pages" sample "$D/b" $left 3 $samples
    umount "$D/b"
    diag "$kind: $(du -smx "$D" | cut -f1) MiB on disk at the end"
    ok "$kind: it ends" end_it
done
done_testing
