#!/bin/bash
# What an application's tests ask of Postgres, under `pagefs dev` and on a plain disk, both as an
# ordinary user. The case test-suite runs this, and reads its lines "result ROW SYSTEM VALUE".
#
# Four workers run 16 files of 5 tests. Each file gets a clone of a template with 30 tables, and
# each test truncates them all first. The workers are psql, so they take little of the time.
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
cat >suite <<END
psql="$PGBIN/psql -Xq -o /dev/null -v ON_ERROR_STOP=1"
\$psql "\$DATABASE_URL" -c 'CREATE DATABASE migrated' -c '\connect migrated' -f schema.sql &&
    seq 16 | xargs -P4 -I{} \$psql "\$DATABASE_URL" -v name=file{} -f file.sql &&
    \$psql "\$DATABASE_URL" -c 'DROP DATABASE migrated'
END

# Of the whole machine, since the kernel's threads work for ext4.
busy_ticks() { awk '/^cpu / { print $2 + $3 + $4 + $7 + $8 }' /proc/stat; }

# measure SYSTEM COMMAND…
measure() {
    local began=$EPOCHREALTIME ticks
    ticks=$(busy_ticks)
    quietly "${@:2}" || bail "the suite fails on $1"
    awk "BEGIN {
        print \"result suite-cpu $1\", $(($(busy_ticks) - ticks)) / $(getconf CLK_TCK)
        print \"result suite-time $1\", $EPOCHREALTIME - $began }"
}

plain=$T/home/plain port=$(free_port)
plain_ctl() { quietly me "$PGBIN/pg_ctl" -D "$plain" -l "$plain.log" -o "-p $port -k ''" "$1"; }
quietly me "$PGBIN/initdb" -U app "$plain" && plain_ctl start &&
    adopt "$(head -n1 "$plain/postmaster.pid")" &&
    quietly dev init --pg-bindir "$PGBIN" && url=$(dev url) || bail 'no servers'

for ((round = 0; round < ${BENCH_ROUNDS:-3}; round++)); do
    measure pagefs me env "DATABASE_URL=$url" sh suite
    measure dev-run dev run -- sh suite
    measure ext4 me env "DATABASE_URL=postgresql://app@127.0.0.1:$port/postgres" sh suite
done
diag "requests: $(json_of .requests me pagefs status "$(project_dir)/volume")"
ok 'the plain server stops' plain_ctl stop
done_testing
