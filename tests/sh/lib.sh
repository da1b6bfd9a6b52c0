# shellcheck shell=bash
# Helpers of the shell tests: processes, volumes and mounts, ports. A test begins with
#
#     . "$(dirname "$0")/../../lib.sh"
#     need_mounts                    (and need_postgres, need sqlite3 ...)
#
# and ends with `done_testing`; without that line `prove` calls it failed, however it ended.
#
# A line of its own names the test's tier: `# tier: quick`, `full` or `integration`
# (docs/design/testing.md).
#
# $T is a directory of its own for each test. When the test ends, however it does, the processes it
# started through these helpers are ended by their ids, what is mounted below $T is unmounted and
# $T is removed (KEEP=1 leaves the files). A line of its own, `# sanitizers: yes`, has a test run
# under the sanitizers too (`address`: not under ThreadSanitizer); any report fails the test.

set -u
set -o pipefail
umask 022
export LC_ALL=C
# The distribution's programs come before those of version managers, which are slow to start and
# lack its modules. Debian 12's jq is slow to start, too: fetch-programs.sh brings a later one.
: "${PAGEFS_BIN:?is set by the Makefile}"
export PATH="$PAGEFS_BIN:$PAGEFS_BIN/../../jq/bin:/usr/bin:$PATH:/usr/sbin:/sbin"

# without_mounts COMMAND…: where no pagefs is mounted, or only the one on the directory KEEP_MOUNT.
# A copy of a mount would keep its daemon alive after it is unmounted outside.
without_mounts() { "${own_mounts[@]}" "$@"; }
# shellcheck disable=SC2016 # for the inner shell
own_mounts=(unshare -m --propagation private bash -c '
    awk -v keep="${KEEP_MOUNT-}" "/ - fuse.pagefs / && \$5 != keep { print \$5 }" \
        /proc/self/mountinfo | tac |
        while read -r dir; do umount -cinl "$(printf %b "${dir//\\/\\0}")"; done
    exec "$@"' _)

# Tests stop and kill the daemons of their mounts, and some commands look at all mounts. So each
# test begins anew in a mount namespace of its own.
if [[ $0 = @(*.t|*/bench/measure.sh|*/released/make/*.sh) && -z ${PAGEFS_NAMESPACE-} ]] &&
    unshare -m true 2>/dev/null; then
    PAGEFS_NAMESPACE=yes exec "${own_mounts[@]}" bash "$0" "$@"
fi

top=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd) # of the sources
test -z "${TEST_LOGS-}" || TEST_LOGS=$(realpath -m "$TEST_LOGS") # a test may change its directory
T=$(mktemp -d "${TMPDIR:-/tmp}/pagefs-test.XXXXXX") || exit
chmod 755 "$T" # the postgres user passes through it

# A test neither sees nor touches the files of an installed pagefs.
hide() { { test -d "$1" || mkdir -m "$2" "$1"; } && mount -t tmpfs -o "mode=$2${3-}" tmpfs "$1"; }
if test -n "${PAGEFS_NAMESPACE-}"; then
    hide /run/pagefs 755
    hide /var/lib/pagefs 700
    hide /var/cache/pagefs 700 && hide /var/cache/pagefs/served 700 ,size=128m
    test ! -d /etc/pagefs || hide /etc/pagefs 755
fi

# Lets the test change /sbin, in its own namespace. The overlay keeps its layer when that is
# unmounted, so the test finds nothing of this in $T.
own_sbin() {
    local top=$T/sbin
    test -z "${has_own_sbin-}" || return 0
    mkdir "$top" && mount -t tmpfs tmpfs "$top" && mkdir "$top/u" "$top/w" &&
        mount -t overlay -o "lowerdir=/usr/sbin,upperdir=$top/u,workdir=$top/w" sbin /usr/sbin &&
        umount -l "$top" && rmdir "$top" && has_own_sbin=yes
}

# mount(8) and umount(8) would call the helpers of an installed pagefs, whatever is in PATH. A test
# that wants helpers gets those of the build, by need_helpers.
if [[ -n ${PAGEFS_NAMESPACE-} ]] && compgen -G '/usr/sbin/*mount.*pagefs' >/dev/null; then
    own_sbin && rm -f /usr/sbin/*mount.*pagefs
fi

# shellcheck source=tests/sh/checks.sh
. "$top/tests/sh/checks.sh"
# shellcheck source=tests/no-clouds.sh
. "$top/tests/no-clouds.sh"

# ---- odds and ends -------------------------------------------------------------------------------

# on_terminal COMMAND…: what a terminal gets of it.
on_terminal() { script -qec "$(printf '%q ' "$@")" /dev/null </dev/null; }

# quietly COMMAND…: its output is shown only if it fails.
quietly() { "$@" >"$T/.quiet" 2>&1 || { diag "$* failed: $(<"$T/.quiet")" && return 1; }; }

as_nobody() { (cd / && runuser -u nobody -- "$@"); }

now() { date -u +%Y-%m-%dT%H:%M:%S.%3NZ; }

# Sets $seed, and seeds $RANDOM with it. SEED=n replays a run, and .ci/run sets CI_SEED.
choose_seed() {
    seed=${SEED:-${SEED_BASE:-${CI_SEED:-$((SRANDOM % 1000000 + 1))}}}
    RANDOM=$((seed % 32768))
    diag "SEED=$seed"
}

# flip FILE OFFSET: one bit of that byte.
flip() {
    local byte
    byte=$(od -An -tu1 -j"$2" -N1 "$1")
    printf '%b' "\\x$(printf %x $((byte ^ 16)))" |
        dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}

# completes WANTED WORD…: what bash offers behind these words.
completes() {
    local wanted=$1
    shift
    # shellcheck source=/dev/null
    declare -F _pagefs >/dev/null || . "$top/packaging/completion/pagefs.bash"
    COMP_WORDS=(pagefs "$@") COMP_CWORD=$#
    _pagefs
    outputs "completion: pagefs $*" "$wanted" echo "${COMPREPLY[*]}"
}

# json_of FILTER COMMAND…: prints what jq makes of its answer.
json_of() {
    local filter=$1
    shift
    "$@" -j | jq -c "$filter"
}

# ---- what a test needs ---------------------------------------------------------------------------

need() {
    local program
    for program in "$@"; do
        command -v "$program" >/dev/null || skip_all "needs the program $program"
    done
}

# A sanitizer must be the first library, so only the plain build makes checks that preload one.
is_sanitized() { test -n "${SAN-}"; }

need_root() { test "$(id -u)" = 0 || skip_all 'needs root'; }

need_mounts() {
    need_root
    need mount.pagefs pagefs mountpoint
    test -e /dev/fuse || modprobe fuse 2>/dev/null
    { test -c /dev/fuse && : <>/dev/fuse; } 2>/dev/null || skip_all 'needs /dev/fuse'
    test -n "${PAGEFS_NAMESPACE-}" || unshare -m true 2>/dev/null || skip_all 'needs CAP_SYS_ADMIN'
}

need_namespace() { test -n "${PAGEFS_NAMESPACE-}" || skip_all 'needs mount namespaces'; }

# need_helpers: mount(8) and umount(8) look for theirs in /sbin alone.
need_helpers() {
    need_mounts
    need_namespace
    need findmnt
    mkdir -p /run/mount
    # Of its own: what mount(8) knows of mounts, besides the kernel.
    mount -t tmpfs tmpfs /run/mount && own_sbin || skip_all 'no way to put helpers into /sbin'
    ln -sf "$(command -v mount.pagefs)" /usr/sbin/mount.pagefs
    ln -sf "$(command -v mount.pagefs)" /usr/sbin/mount.fuse.pagefs
    ln -sf "$(command -v pagefs)" /usr/sbin/umount.fuse.pagefs
}

# shellcheck source=tests/sh/postgres.sh
. "$top/tests/sh/postgres.sh"

# ---- processes -----------------------------------------------------------------------------------

started=()          # ids of the processes to end with the test
at_end=()           # commands that clean up what else was made, the last one first
declare -A start_of # id -> when that process began

# Sets $start_time. A busy machine gives each id out again within minutes.
read_start_time() {
    local stat fields
    { read -r stat <"/proc/$1/stat"; } 2>/dev/null && read -ra fields <<<"${stat##*) }"
    start_time=${fields[19]-never}
}

# adopt ID…: these processes end with the test.
adopt() {
    local id start_time
    for id; do
        test -n "$id" || continue
        read_start_time "$id"
        start_of[$id]=$start_time
        started+=("$id")
    done
}

# is_ours ID: the process that was adopted still has this id.
is_ours() {
    local start_time
    read_start_time "$1"
    test -n "$1" && test "$start_time" != never && test "$start_time" = "${start_of[$1]-}"
}

# alive ID, ended ID, gone ID. No id at all, of a daemon that ended before it wrote one: not alive.
alive() {
    local stat
    test -n "$1" && { read -r stat <"/proc/$1/stat"; } 2>/dev/null && [[ $stat != *') Z '* ]]
}

# All of its threads have ended, what they held is free. Who started it may not have noticed yet:
# an init takes a second or two.
ended() {
    local tasks
    alive "$1" && return 1
    tasks=("/proc/$1/task/"*)
    test ${#tasks[@]} -le 1
}

# Not a zombie either: Postgres takes one for a living server.
gone() { test -z "$1" || test ! -e "/proc/$1"; }

# spawn COMMAND…: in the background; its id is in $!, its output in $T/spawn.ID.log
spawn() {
    local log
    exec {log}>"$T/.spawn.log" # opened here: the background shell may be late
    "$@" >&"$log" 2>&1 {log}>&- &
    exec {log}>&-
    mv "$T/.spawn.log" "$T/spawn.$!.log"
    adopt "$!"
}

# SIGSTOP has reached all of its threads.
stands_still() { ! grep -qv '^[0-9]* (.*) [TZ] ' "/proc/$1"/task/*/stat; }

# hang ID STORE: stop a process that writes to this store, a directory, but not while it holds the
# store's lock: then nobody else could write there.
hang() {
    kill -STOP "$1"
    until succeeds_within 60 stands_still "$1" && flock -n "$2/.lock" true; do
        kill -CONT "$1"
        sleep 0.01
        kill -STOP "$1"
    done
}

# end_process SIGNAL ID…: and wait until they have ended.
end_process() {
    local signal=$1 id
    shift
    kill "-$signal" "$@" 2>/dev/null
    for id in "$@"; do
        wait_for 120 ended "$id" || return
    done
}

# ---- volumes and mounts --------------------------------------------------------------------------

declare -A daemon_of # directory -> id of the process that serves it
mount_in=()          # a command to mount with: another network

# mkvol VOLUME [OPTION…]
mkvol() {
    mkfs.pagefs "$@" >"$T/mkfs.log" 2>&1 || { diag "$(<"$T/mkfs.log")" && return 1; }
}

# age_volume VOLUME ID: as if it had had all branches below that id. It isn't mounted.
age_volume() {
    sed -i -E "s/\"next_id\": [0-9]+/\"next_id\": $2/" "$1/refs" || return
    "${PAGEFS_TEST_TOOLS:?is set by the Makefile}/reseal" sealed "$1/refs"
}

# mount_vol VOLUME DIR [-o OPTIONS]: returns when the mount is ready. The log is VOLUME.log
mount_vol() {
    local volume=$1 dir=$2 id
    mkdir -p "$dir"
    if ! "${mount_in[@]}" mount.pagefs "$@" </dev/null >>"$volume.log" 2>&1; then
        diag "mount.pagefs $*"
        diag "$(tail -n20 "$volume.log")"
        return 1
    fi
    id=$(daemon_pid "$volume")
    if test -n "$id"; then
        daemon_of[$dir]=$id
        adopt "$id"
    fi
}

daemon_pid() { sed -n 's/^pid=//p' "$1/lock" 2>/dev/null; }

# kill9_daemon VOLUME: the mount stays behind, dead; umount_vol takes it away.
kill9_daemon() { end_process KILL "$(daemon_pid "$1")"; }

# umount_vol DIR: returns when the daemon is gone too, so that the volume is free.
umount_vol() {
    local dir=$1 id=${daemon_of[$1]-}
    umount "$dir" 2>/dev/null || umount -l "$dir" || return
    test -z "$id" || wait_for 60 ended "$id"
}

# crash_and_mount VOLUME DIR [-o OPTIONS]: kill -9, take the dead mount away, mount again.
crash_and_mount() {
    kill9_daemon "$1" && umount_vol "$2" && mount_vol "$@"
}

# control REQUEST: what the mount of the volume $V answers on its control socket.
control() {
    (cd / && python3 - "$V/control" "$1") <<'PY'
import socket, sys
s = socket.socket(socket.AF_UNIX)
s.connect(sys.argv[1])
try:
    s.sendall(sys.argv[2].encode() + b"\n")
    while data := s.recv(65536):
        sys.stdout.write(data.decode())
except (ConnectionResetError, BrokenPipeError):
    pass
PY
}

# ---- ports ---------------------------------------------------------------------------------------

# Ports that are given out stay ours until the end, though others look for some at the same time;
# and none is of those that clients get.
ports=/tmp/pagefs-test-ports.$UID
claim_port() {
    local holder
    mkdir -p "$ports"
    holder=$(readlink "$ports/$1") && test ! -e "/proc/$holder" && rm -f "$ports/$1"
    ln -s $$ "$ports/$1" 2>/dev/null || return
    ! (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null
}
release_ports() { find "$ports" -lname $$ -delete 2>/dev/null && rmdir "$ports" 2>/dev/null; }

free_port() { free_ports 1; }

# free_ports N: the first of N free ports in a row.
free_ports() {
    local port i=0
    while test "$i" -lt "$1"; do
        test "$i" != 0 || port=$((20000 + (RANDOM + $$) % 10000))
        if claim_port $((port + i)); then i=$((i + 1)); else i=0; fi
    done
    echo "$port"
}

# ---- the end -------------------------------------------------------------------------------------

export ASAN_OPTIONS="${ASAN_OPTIONS-}:log_path=$T/sanitizer"
export UBSAN_OPTIONS="${UBSAN_OPTIONS-}:log_path=$T/sanitizer"
export TSAN_OPTIONS="${TSAN_OPTIONS-}:log_path=$T/sanitizer"

# Deepest first, and the last one mounted first.
mounts_below() {
    awk -v top="$1/" 'index($5, top) == 1 { print $5 }' /proc/self/mountinfo | tac
}

clean_up() {
    local code=$? id dir daemons=("${daemon_of[@]}") report
    trap - EXIT
    cd /
    for id in "${started[@]}"; do
        is_ours "$id" || continue
        kill -CONT "$id" 2>/dev/null
        # Servers and clients go at once. Daemons go with their mounts.
        [[ " ${daemons[*]} " == *" $id "* ]] || kill -KILL "$id" 2>/dev/null
    done
    while read -r dir; do
        # Without -c it looks at the mount, which may wait for a pageserver that was just killed.
        umount -c "$dir" 2>/dev/null || umount -cl "$dir" 2>/dev/null
    done < <(mounts_below "$T")
    for id in "${daemons[@]}"; do
        ! is_ours "$id" || succeeds_within 30 ended "$id" || kill -KILL "$id" 2>/dev/null
    done
    for ((id = ${#at_end[@]} - 1; id >= 0; id--)); do
        eval "${at_end[id]}"
    done
    release_ports
    for report in "$T"/sanitizer.*; do
        # The search for leaks says so of a process that is killed meanwhile.
        grep -qsv 'Unable to get registers from thread' "$report" || continue
        diag "$(head -n100 "$report")"
        code=1
    done
    if test -z "$tap_done"; then
        echo "# ended before done_testing, with code $code"
        code=1
    fi
    if test -n "${KEEP-}"; then
        diag "kept: $T"
    else
        rm -rf --one-file-system "$T"
    fi
    exit "$code"
}
trap clean_up EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

! declare -F fix_surroundings >/dev/null || fix_surroundings # of stored.sh
