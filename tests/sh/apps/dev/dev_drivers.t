#!/bin/bash
# tier: integration
# before: tests/sh/apps/dev/drivers/build.sh
# Common drivers and Postgres' own tools take the printed URL, and see no error at a switch.
. "$(dirname "$0")/../../dev_lib.sh"
quietly "$top/tests/sh/apps/dev/drivers/build.sh" || bail "count.go doesn't compile"
developer
need node ruby java php
export NODE_PATH=$top/build/drizzle/node_modules
test -d "$NODE_PATH" && test -x "$top/build/go/count" || skip_all 'needs make install-test-deps'
drivers=$top/tests/sh/apps/dev/drivers
quietly dev init shop.dump && url=$(dev up) && admin=$(dev up --role nobody) || bail 'no address'
git switch -qc other && at "$url" 'insert into orders values (4)' || bail 'no branch'

# The drivers may be where only root can read them, but git has to run as the developer.
mkdir "$T/path"
printf '#!/bin/sh\nHOME=%s exec setpriv --reuid nobody /usr/bin/git "$@"\n' "$T/home" >"$T/path/git"
chmod +x "$T/path/git"

follows() { # NAME COMMAND…
    git switch -q other && git switch -q main
    outputs "$1" $'3\n4' env "PATH=$T/path:$PATH" timeout 90 "${@:2}"
}
for driver in node-postgres postgres-js; do
    follows "Drizzle with $driver" node "$drivers/count.js" "$driver" "$url"
    follows '... outlives a switch in a transaction' node "$drivers/count.js" "$driver" "$url" yes
done
for driver in psycopg2 psycopg asyncpg sqlalchemy; do
    follows "$driver" /usr/bin/python3 "$drivers/count.py" "$driver" "$url"
done
follows lib/pq "$top/build/go/count" postgres "$url"
follows pgx "$top/build/go/count" pgx "$url"
follows 'Active Record' ruby "$drivers/count.rb" "$url"
follows PDO php "$drivers/count.php" "$url"
follows JDBC java -cp /usr/share/java/postgresql.jar "$drivers/Count.java" "$url"
follows 'psql 18, asking for protocol 3.2' "$top/build/psql18/bin/psql" -XAt \
    "$url?max_protocol_version=3.2" -c "$count" -c '\! git switch -q -' -c "$count"

git switch -q main && at "$url" 'create table marks (n int, sent_on text)' &&
    git switch -qc busy && at "$url" '' || bail 'no table'
ok 'a busy pool outlives switches' \
    env "PATH=$T/path:$PATH" timeout 90 node "$drivers/busy.js" "$url"
for branch in main busy; do
    git switch -q "$branch"
    outputs "... and $branch has only whole transactions, and only its own" t at "$url" \
        "select sum(n) = 0 and bool_and(sent_on in ('$branch', 'either')) from marks"
done
git switch -q other

if ip address show lo | grep -q ::1; then
    outputs 'localhost may be ::1' 4 at "${url/127.0.0.1/[::1]}" "$count"
fi
ok pg_isready "$PGBIN/pg_isready" -t 60 -d "$url"
ok COPY bash -c "seq 5 100000 | '$PGBIN/psql' -Xc 'copy orders from stdin' '$url'"
ok 'pg_dump -j' "$PGBIN/pg_dump" -j2 -Fd -f "$T/dump" "$url"
is "$(zcat "$T"/dump/*.gz | grep -c '^[0-9]')" 100000 '... has all rows'
says "${url##*/}" 'a connection for logical replication' \
    at "$admin?replication=database" IDENTIFY_SYSTEM
ok pg_basebackup timeout 60 "$PGBIN/pg_basebackup" -N -c fast -Ft -D "$T/backup" -d "$admin"
done_testing
