#!/bin/bash
# tier: full
# A command that can't read something doesn't take it for absent. strace makes the system calls for
# one name fail with EIO.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need_postgres
need strace
strace -qq -o /dev/null true 2>/dev/null || skip_all 'needs ptrace'

# failing CALLS NAME COMMAND…
failing() { strace -f -qq -o "$T/trace" -P "$2" -e "inject=$1:error=EIO" "${@:3}"; }
looks=access,faccessat,faccessat2
v=$T/v m=$T/m
data=$m/branches/main/data

mkvol "$v" && mount_vol "$v" "$m" || bail 'no mount'

quietly pagefs cert init "$T/certs" && cp "$T/certs/ca.key" "$T/ca.key" &&
    rm "$T/certs/ca.pem" || bail 'no certificates'
fails 1 'Input/output error' "a key that can't be seen isn't replaced" \
    failing $looks "$T/certs/ca.key" pagefs cert init "$T/certs"
ok '... and is as it was' cmp "$T/ca.key" "$T/certs/ca.key"

# ---- Postgres ------------------------------------------------------------------------------------

echo 'create table orders (id int);' >"$T/dump.sql"
export PATH=$PGBIN:$PATH
quietly pagefs import "$T/dump.sql" "$m" &&
    quietly pagefs pg start main -V "$m" --port "$(free_port)" || bail 'no server'
server=$(head -n1 "$data/postmaster.pid")
adopt "$server"

unknown="can't find out whether a server is running"
fails 1 "$unknown" "pg stop doesn't claim that no server runs" \
    failing openat postmaster.pid pagefs pg stop main -V "$m"
fails 1 "$unknown" "an import doesn't replace the files of a server that it can't see" \
    failing openat postmaster.pid pagefs import --replace --force "$T/dump.sql" "$m"
fails 1 'Input/output error' "... nor a cluster that it can't see" \
    failing $looks "$data/global/pg_control" pagefs import --replace "$T/dump.sql" "$m"
ok 'the server still has its files' test "$(head -n1 "$data/postmaster.pid")" = "$server"
quietly pagefs pg stop main -V "$m"

# ---- unmounting ----------------------------------------------------------------------------------

fails 16 'unknown whether all that was written is saved' "umount can't read the lock" \
    failing openat lock pagefs umount "$m"

done_testing
