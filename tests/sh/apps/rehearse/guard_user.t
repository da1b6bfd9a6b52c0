#!/bin/bash
# tier: full
# A rehearsal's command and its copy reach no other server: as an ordinary user.
. "$(dirname "$0")/../../dev_lib.sh"
. "$(dirname "$0")/guard_lib.sh"
need /usr/bin/python3
developer
production 7001
quietly dev init --superuser shop.dump && address=$(dev up) || bail 'no project'
address=${address##*:}

fails 2 'stopped a connection to 127.0.0.1:7001' 'a port as an argument is stopped' \
    me pagefs rehearse -- psql -h localhost -p 7001 -c "$drop"
fails 2 '<EACCES EACCES ok EACCES>' "another user's server, but not the project's own address" \
    me pagefs rehearse -- python3 connects.py tcp:7001 "unix:$PGHOST/.s.PGSQL.7001" \
    "tcp:${address%%/*}" undumpable:7001
like "$out" 'pagefs may not read' "... and an address that can't be read"
fails 2 'needs sudo.*--allow-connect all' "setuid programs don't work" \
    me pagefs rehearse -- grep 'NoNewPrivs:.0' /proc/self/status
says 'Nothing kept the command' '... unless the guard is off, which the report says' \
    me pagefs rehearse --allow-connect all -- \
    sh -c "grep NoNewPrivs:.0 /proc/self/status && $PGBIN/psql -Xc select"

dblink=("$PGBIN/psql" -Xc "create extension dblink; select dblink_exec('$url', '$drop')")
fails 2 'only with --foreign-servers' "the copy's server can't connect by dblink" \
    me pagefs rehearse -- "${dblink[@]}"
fails 2 'only with --foreign-servers' "... nor that of a user's own volume" \
    me env -u PGUSER pagefs rehearse -V "$(project_dir)/volume" --pg-bindir "$PGBIN" -- \
    "${dblink[@]}"
fails 2 'only with --foreign-servers' '... nor by a new foreign server' \
    me pagefs rehearse -- "$PGBIN/psql" -Xc "create extension postgres_fdw;
    create server s foreign data wrapper postgres_fdw options (host '127.0.0.1', port '7001');
    create user mapping for public server s; import foreign schema public from server s into public"
if pg_since 15; then
    fails 2 'Network is unreachable' '... nor by a program' \
        me pagefs rehearse -- "$PGBIN/psql" -Xc "do \$\$ declare said text; begin
        create temp table output (line text);
        copy output from program 'bash -c \": </dev/tcp/127.0.0.1/7001\" 2>&1; true';
        select string_agg(line, ' ') into said from output; raise '%', said; end \$\$"
fi
production_is_untouched
fails 0 'ALTER TABLE' '--foreign-servers allows it' \
    me pagefs rehearse --foreign-servers -- "${dblink[@]}"
done_testing
