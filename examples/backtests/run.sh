#!/bin/bash
# sudo examples/backtests/run.sh DIR [STORE]: makes DIR, and runs the example of README.md there.
# STORE is an empty place in object storage, such as s3://bucket/prices; by default a directory.
set -euo pipefail
: "${WORKERS:=4}" "${SYMBOLS:=40}" "${YEARS:=2023 2024 2025}" "${PORT:=5470}"
here=$(realpath "$(dirname "$0")")
initdb=$(printf '%s\n' /usr/lib/postgresql/*/bin/initdb | sort -V | tail -n1)
for program in pagefs pagefs-gateway duckdb gnuplot "$initdb"; do
    command -v "$program" >/dev/null || { echo "$program is missing: see README.md" >&2 && exit 1; }
done
mkdir "${1:?name a new directory that the user postgres can reach}"
cd "$1"
mkdir bucket mnt && install -do postgres sockets
store=${2:-file://$PWD/bucket}
export PAGEFS_VOLUME=$PWD/mnt PGHOST=127.0.0.1 PGUSER=postgres PGTZ=UTC PYTHONDONTWRITEBYTECODE=1
PGPASSWORD=$(od -An -N16 -tx8 /dev/urandom | tr -d ' ') && export PGPASSWORD
sql() { psql -XAtq -v ON_ERROR_STOP=1 -p "$PORT" <<<"$1"; }
reader_password=$(od -An -N16 -tx8 /dev/urandom | tr -d ' ')

# add_prices FIRST LAST: made-up hourly prices.
add_prices() {
    sql "select add_months($1, $2);
        insert into prices select s, t, 10000 + sum(hashtext(concat(s, t)) % 20)
            over (partition by s order by t)
        from generate_series(0, $SYMBOLS - 1) s, generate_series($1::timestamptz, $2, '1h') t"
}

# An hour's prices a second, from 2027 on.
ingest() {
    local next
    while test -e ingesting; do
        next=$(sql "select max(ts) + '1h' from prices
            where symbol = 0 and ts > '2026-12-31'")
        add_prices "'$next'" "'$next'" >/dev/null
        sleep 1
    done
}

gateway='' ingester=''
servers_up() {
    pagefs pg start main -p "$PORT" >>log
    touch ingesting
    ingest &
    ingester=$!
    : >gateway.out
    env -u PGPASSWORD pagefs-gateway --volume "prices=$PWD/mnt" \
        --state-dir "$PWD/gateway" --run-dir "$PWD/run" \
        --listen 127.0.0.1:$((PORT + 1)) --pg-listen 127.0.0.1:$((PORT + 2)) --max-replicas 2 \
        >gateway.out 2>>log &
    gateway=$!
    until grep -q ready gateway.out; do kill -0 $gateway && sleep 0.05 || exit; done
    export PAGEFS_URL=https://127.0.0.1:$((PORT + 1))/prices PAGEFS_CA=$PWD/gateway/tls/ca.pem
    PAGEFS_TOKEN=$(<gateway/first-token) && export PAGEFS_TOKEN
}
servers_down() {
    rm -f ingesting
    test -z "$gateway" || { kill "$gateway" && wait "$gateway" "$ingester"; } || true
    gateway=''
    pagefs pg list -H | cut -f1 | xargs -rn1 pagefs pg stop >>log
}

# ---- years of prices in one table ----------------------------------------------------------------

mkfs.pagefs "$store" >>log
mount.pagefs "$store" mnt -o "local=$PWD/loader,cache_dir=$PWD/cache"
trap 'servers_down; pagefs umount mnt' EXIT
chown postgres mnt/branches/main
(umask 077 && echo "$PGPASSWORD" >password && chown postgres password)
runuser -u postgres -- "$initdb" -N --auth-local=peer --auth-host=scram-sha-256 --pwfile=password \
    mnt/branches/main >>log
printf '%s\n' >>mnt/branches/main/postgresql.conf "unix_socket_directories = '$PWD/sockets'" \
    "max_connections = $((20 * WORKERS + 20))" {full_page_writes,wal_init_zero,wal_recycle}' = off'
pagefs pg start main -p "$PORT" >>log
sql "$(<"$here/schema.sql")
    alter role reader password '$reader_password';
    create table trades (symbol int, gain int);
    create table results (run text, symbol int, trades int, gain int, primary key (run, symbol))"
for year in $YEARS 2026; do
    echo "loading $year"
    add_prices "'$year-01-01'" "'$year-12-31 23:00'" >>log
done
sql 'vacuum (freeze, analyze) prices'
sql 'copy (select symbol, ts::timestamp, cents from prices) to stdout csv' |
    duckdb prices.duckdb "create table prices (symbol int, ts timestamp, cents int);
        copy prices from '/dev/stdin' (format csv, header false)"
pagefs pg stop main >>log
# From here on like another machine: all partitions are only in the bucket.
pagefs umount mnt && rm -rf loader cache
mount.pagefs "$store" mnt -o "local=$PWD/tester,cache_dir=$PWD/cache,nowarm"

# ---- five runs -----------------------------------------------------------------------------------

servers_up
replicas=$(pagefs db create live --from main --replicas 2 --role reader)
replicas=${replicas/@/:$reader_password@}
coproc tester { "$here/backtest.py" "$WORKERS" "$SYMBOLS" "$PORT"; }
backtests=$! orders=${tester[1]}
run() { echo "$*" >&"$orders" && read -ru "${tester[0]}" && echo "$REPLY"; }

pagefs snapshot create before-revision >>log
run cold 24 replicas "$replicas"
run warm 24 replicas "$replicas"
# The vendor revises a month. This run's connections wait until their replica has that.
sql "update prices set cents = cents * 2 where ts >= '2026-03-01' and ts < '2026-04-01'"
run revised 24 replicas "$replicas&options=-cpagefs.min_lsn%3Dnow"
servers_down
run away 24 replicas "$replicas"
servers_up
past=$(pagefs db create past --from before-revision --read-only --role reader)
run repeated 24 snapshot "$past"
pagefs db delete past >>log
exec {orders}>&-
wait $backtests

echo 'merged into main: run|symbols|trades|cents gained'
sql 'select run, count(*), sum(trades), sum(gain) from results group by run order by run'
gnuplot "$here/reads.gnuplot"
echo "the plot is $PWD/reads.svg"
