#!/bin/bash
# tier: full
# In a new container, a server often gets the pid of the one that was killed. That one's
# postmaster.pid still says "ready", which pg start must not believe.
. "$(dirname "$0")/../../lib.sh"
need_postgres
unshare --pid --fork --mount-proc true 2>/dev/null || skip_all 'needs pid namespaces'
export PAGEFS_VOLUME=$T/v
port=$(free_port) data=$T/m/branches/main/data
mkvol "$T/v" && mount_vol "$T/v" "$T/m" && pg_init "$data" -N || bail 'no cluster'

# This Postgres stalls between entering its directory and replacing the file.
mkdir "$T/bin" && ln -s "$PGBIN"/* "$T/bin" && rm "$T/bin/postgres"
cat >"$T/bin/postgres" <<END
#!/bin/bash
[[ \$* != *pagefs.instance=* ]] || { cd '$data' && sleep 2; }
exec '$PGBIN/postgres' "\$@"
END
chmod 755 "$T/bin/postgres"

# The server is killed when its namespace ends.
# shellcheck disable=SC2016 # for the inner shell
start_and_ask() {
    unshare --pid --fork --mount-proc bash -c '
        pagefs pg start main --pg-bindir "$1" --port "$2" >&2 &&
            "$1/psql" -p "$2" -XAtc "select 7"' _ "$T/bin" "$port"
}
says '^7$' 'a server starts, and is killed' start_and_ask
says '^7$' 'the next one is ready when pg start says so' start_and_ask
done_testing
