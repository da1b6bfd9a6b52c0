#!/bin/bash
# tier: full
# sanitizers: address
# postgres: each version
# The server on a copy: whose rights it has, where it listens, and what it sees of the volume.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need_namespace
need jq setpriv

V=$T/volume M=$T/m B=$T/m/.pagefs/branches
mkvol "$V" && mount_vol "$V" "$M" -o branch=main || bail 'no mount'
mkvol "$T/another" && mount_vol "$T/another" "$T/a" || bail 'no second mount'
export PAGEFS_VOLUME=$M
install "$(command -v pagefs)" "$T/pagefs"
ann() { setpriv --reuid nobody --regid nogroup --clear-groups "$T/pagefs" "$@"; }

# start BRANCH COMMAND…: leaves what `pg start --json` said in $server, and $pid and $port.
start() {
    server=$("${@:2}" pg start --json "$1") || bail "no server on $1"
    pid=$(jq .pid <<<"$server") port=$(jq .port <<<"$server")
    adopt "$pid"
}
stop() { quietly pagefs pg stop "$1"; }

# The directory has the group root, and names in pg_wal are what a shell would evaluate.
pg_init "$M/data" --no-sync --wal-segsize=1 || bail 'no cluster'
install -d -o postgres "$M/data/7" "$M/files"
printf '#!/bin/sh\necho >"%s"\n' "$PGLOGS/evaluated" | install /dev/stdin "$M/data/7/sed"
touch "$M/data/pg_wal/000000010F+(PATH=7)+0000"
echo "listen_addresses = '192.0.2.1, 0.0.0.0'" >>"$M/data/postgresql.conf"
echo past >"$M/files/f"
quietly pagefs snapshot create past
quietly pagefs branch create dev
echo now >"$M/files/f"

# ---- rights and paths ----------------------------------------------------------------------------

start dev pagefs
is "$(jq -r '[.branch, .role, .sandbox, .data, .sockets] | join(" ")' <<<"$server")" \
    "dev copy true $B/dev/data $PGSOCKETS" 'pg start --json'
ok 'no name in pg_wal is evaluated' test ! -e "$PGLOGS/evaluated"
is "$(awk '/^(Gid|Groups):/ { for (i = 2; i <= NF; i++) print $i }' "/proc/$pid/status" |
    sort -u)" "$(id -G postgres | tr ' ' '\n' | sort -u)" "the server has only its user's groups"
outputs "the original's paths lead to the copy's files" $'past\n\npast' sql "$port" \
    "select pg_read_file('$M/files/f') union all select pg_read_file('$B/main/files/f')"
fails 1 'No such file' '... and snapshots are out of sight' \
    sql "$port" "select pg_ls_dir('$M/.pagefs/snapshots')"
ok 'the server keeps no other volume mounted' umount_vol "$T/a"

# ---- where it listens ----------------------------------------------------------------------------

outputs 'a copy of the present keeps the loopback part of its addresses' 127.0.0.1 \
    sql "$port" 'show listen_addresses' -h 127.0.0.1
quietly pagefs branch reset dev --to past --discard --restart
adopt "$(head -n1 "$B/dev/data/postmaster.pid")"
outputs '... but not when it is restarted in the past' '' sql "$port" 'show listen_addresses'
stop dev
quietly pagefs branch create old --from past
quietly pagefs branch create of-old --from old
start of-old pagefs
outputs 'a copy of the past has only its sockets' '' sql "$port" 'show listen_addresses'
stop of-old
says 'takes no TCP connections' '... and says so if it is given a port' \
    pagefs pg start of-old --port "$(free_port)"
stop of-old
quietly pagefs branch reset old --to main --keep-as kept
json '[.branches[] | select(.of_past).name] | sort' '["dev","kept","of-old"]' \
    '... until it is reset to the present' pagefs branch list -j
quietly pagefs allow nobody
quietly ann branch create hers
start hers ann
outputs '... and so has one that is started by a grant' '' sql "$port" 'show listen_addresses'
stop hers

start dev setpriv --bounding-set -sys_chroot pagefs
is "$(jq .sandbox <<<"$server")" false "a copy starts without a sandbox where root can't enter one"
stop dev

# The owner replaces the data directory by a link after it was checked. An escape in the
# configuration makes pagefs ask Postgres about it.
printf '%s\n' "event_source = '\\101'" >>"$B/hers/data/postgresql.conf"
mkdir "$T/roots" "$T/bin" && chown postgres "$B/hers"
cat >"$T/bin/postgres" <<EOF
#!/bin/sh
'$PGBIN/postgres' "\$@" || exit
case "\$*" in *listen_addresses) cd '$B/hers' && mv data moved && ln -s '$T/roots' data ;; esac
EOF
chmod +x "$T/bin/postgres"
fails 1 'was taken over' "root makes no log where a replaced data directory leads" \
    pagefs pg start hers --pg-bindir "$T/bin"
outputs '... nor anything else' '' ls "$T/roots"

with_sockets() { pagefs "$@" --set "unix_socket_directories=$M/files"; }
start dev with_sockets
outputs "sockets among the original's files stay where clients look for them" 1 \
    sql "$port" 'select 1' -h "$M/files"
is "$(jq .sandbox <<<"$server")" false '... at the price of the sandbox'
stop dev

echo "shared_preload_libraries = 'pglogical" >>"$B/dev/data/postgresql.conf"
fails 1 'reading .* from .*postgresql.conf.*syntax error' \
    "a configuration that can't be read is an error" pagefs pg start dev

# ---- a copy on a mount of its own ----------------------------------------------------------------

umount_vol "$M" && mount_vol "$V" "$M" -o branch=old || bail 'no mount'
echo newer >"$B/main/files/f"
start old pagefs
outputs 'other branches lead to the mounted copy' now sql "$port" \
    "select pg_read_file('$B/main/files/f')"
fails 32 busy '... whose server keeps the mount busy' umount "$M"
prints 0 PG_VERSION '... wherever its log is' ls -l "/proc/${started[-1]}/fd"
stop old
ok '... until it stops' umount "$M"
done_testing
