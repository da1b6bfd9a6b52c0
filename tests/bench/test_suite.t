#!/bin/bash
# What an application's tests ask of Postgres, under `pagefs dev` and on a plain disk, both as an
# ordinary user. The case test-suite runs this, and reads its lines "result ROW SYSTEM VALUE".
#
# Both suites have four workers and 30 tables. The workers are psql, which takes little time.
#   cloning   16 files of 5 tests. Each file gets a clone of a template, and each test truncates all
#             tables first.
#   usual     One migration, and then 8,000 tests that roll back.
. "$(dirname "$0")/../sh/dev_lib.sh"
developer

tables=$(seq -s, -f t%g 30)
for table in ${tables//,/ }; do
    echo "CREATE TABLE $table (id serial PRIMARY KEY, name text UNIQUE, made timestamptz);"
done >schema.sql
{
    echo 'CREATE DATABASE :name TEMPLATE migrated;'
    echo '\connect :name'
    for _ in {1..5}; do
        echo "TRUNCATE $tables RESTART IDENTITY;"
        for table in t{1..5}; do
            echo "INSERT INTO $table (name) SELECT generate_series(1, 10); SELECT * FROM $table;"
        done
    done
    echo '\connect postgres'
    echo 'DROP DATABASE :name;'
} >file.sql
cat >cloning <<END
export PGSSLMODE=disable
psql="$PGBIN/psql -Xq -o /dev/null -v ON_ERROR_STOP=1"
\$psql "\$DATABASE_URL" -c 'CREATE DATABASE migrated' -c '\connect migrated' -f schema.sql &&
    seq 16 | xargs -P4 -I{} \$psql "\$DATABASE_URL" -v name=file{} -f file.sql &&
    \$psql "\$DATABASE_URL" -c 'DROP DATABASE migrated'
END
for ((i = 0; i < 2000; i++)); do
    table=t$((i % 30 + 1))
    echo "BEGIN; INSERT INTO $table (name) SELECT :'name' || generate_series(1, 10);"
    echo "UPDATE $table SET made = now() WHERE name = :'name' || 1; SELECT * FROM $table; ROLLBACK;"
done >tests.sql
cat >usual <<END
export PGSSLMODE=disable
psql="$PGBIN/psql -Xq -o /dev/null -v ON_ERROR_STOP=1"
\$psql "\$DATABASE_URL" -c 'CREATE DATABASE tested' -c '\connect tested' -f schema.sql &&
    seq 4 | xargs -P4 -I{} \$psql "\${DATABASE_URL%/*}/tested" -v name=worker{}- -f tests.sql &&
    \$psql "\$DATABASE_URL" -c 'DROP DATABASE tested'
END

# Of the whole machine, since the kernel's threads work for ext4.
busy_ticks() { awk '/^cpu / { print $2 + $3 + $4 + $7 + $8 }' /proc/stat; }

# measure ROW SYSTEM COMMAND…
measure() {
    local began=$EPOCHREALTIME ticks
    ticks=$(busy_ticks)
    quietly "${@:3}" || bail "$1 fails on $2"
    awk "BEGIN {
        print \"result $1-cpu $2\", $(($(busy_ticks) - ticks)) / $(getconf CLK_TCK)
        print \"result $1-time $2\", $EPOCHREALTIME - $began }"
}

plain=$T/home/plain port=$(free_port)
plain_url=postgresql://app:secret@127.0.0.1:$port/postgres
plain_ctl() { quietly me "$PGBIN/pg_ctl" -D "$plain" -l "$plain.log" -o "-p $port -k ''" "$1"; }
# Both servers are reached in the same way, as the postgres image is: by password, without TLS.
echo secret >password
quietly me "$PGBIN/initdb" -U app -A scram-sha-256 --pwfile password "$plain" && plain_ctl start &&
    adopt "$(head -n1 "$plain/postmaster.pid")" &&
    quietly dev init --pg-bindir "$PGBIN" && url=$(dev url) || bail 'no servers'

# compare ROW SCRIPT
compare() {
    measure "$1" pagefs me env "DATABASE_URL=$url" sh "$2"
    measure "$1" dev-run dev run -- sh "$2"
    measure "$1" ext4 me env "DATABASE_URL=$plain_url" sh "$2"
}
for ((round = 0; round < ${BENCH_ROUNDS:-3}; round++)); do
    compare suite cloning
    compare usual-suite usual
done
diag "requests: $(json_of .requests me pagefs status "$(project_dir)/volume")"
ok 'the plain server stops' plain_ctl stop
done_testing
