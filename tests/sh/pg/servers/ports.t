#!/bin/bash
# tier: full
# Where `pg start` lets a server listen.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need_namespace
need unshare
hide /run/postgresql 755 # with the sockets of other tests

M=$T/m B=$T/m/branches
export PAGEFS_VOLUME=$M
pid_line() { sed -n "$2p" "$B/$1/pg/postmaster.pid"; }
# In a network of its own, so that no other test takes a port.
start() { unshare -n pagefs pg start "$@" 2>&1 && adopt "$(pid_line "$1" 1)"; }
stop() { for name; do quietly pagefs pg stop "$name"; done; }
ports() { for name; do pid_line "$name" 4; done | xargs; }
mkvol "$T/v" && mount_vol "$T/v" "$M" && pg_init "$B/main/pg" -N --wal-segsize=1 &&
    mkdir "$B"/{one,two,new,pod} || bail 'no cluster'

for name in one two main; do quietly start $name; done
before=$(ports one two main) first=$(ports one)
stop one main && pg_kill9 "$(pid_line two 1)" && quietly pagefs branch reset one
for name in new main two one; do quietly start $name; done
outputs 'branches keep their ports through a stop, a kill and a reset' "$before" ports one two main
stop new one && quietly start new -p "$first"
says "usual port, $first, is in use" '... or say why not' start one
stop new one two main

port=$(free_port)
echo "unix_socket_directories = '$T/missing'" | quietly tee -a "$B"/{pod,main}/pg/postgresql.conf
says 'psql -h /tmp' 'a copy starts without its socket directory' start pod -p "$port"
outputs '... only for its owner' 0700 sql "$port" 'show unix_socket_permissions' -h /tmp
stop pod
prints 1 'could not create lock file' "... but root's original doesn't" start main -p "$port"
umount_vol "$M"
done_testing
