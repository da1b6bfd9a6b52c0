# shellcheck shell=bash disable=SC2034,SC2154
# For the tests of undo on real applications: a server on a volume, and the directory $output.
need ip unshare
# In a network of our own, no mail can leave.
if test -z "${APPS_NETWORK-}"; then
    tap_done=yes
    rm -rf "$T"
    trap - EXIT
    APPS_NETWORK=yes exec unshare --net bash "$0"
fi
ip link set lo up
need_postgres
need jq
export PAGEFS_VOLUME=$T/m PGPORT=5432 APPS
output=${OUTPUT:-$T/output}
mkdir -p "$output"

q() { sql "$PGPORT" "$2" -d "$1"; }
copy() { q postgres "create database $2 template $1"; }
clock() { date -u +%FT%T.%6NZ; }

mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main && pg_init "$T/m/pg" -N --wal-segsize=1 &&
    pg_start "$T/m/pg" "$PGPORT" fsync=off autovacuum=off jit=off || bail 'no server'

# next_command REGEX: the command that the refusal on standard input recommends. If it recommends
# none, the command with its first choice that matches.
next_command() {
    awk -v wanted="$1" '
        sub(/^    pagefs undo /, "pagefs undo ") { print; exit }
        /The choices are:/ { listed = 1 }
        listed && !choice && /^  --/ && $0 ~ wanted { choice = $0; sub(/: .*/, "", choice) }
        choice && sub(/^Add yours to: /, "") { print $0 choice; exit }'
}
