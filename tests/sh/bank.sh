# shellcheck shell=bash
# A bank in Postgres, for tests that take its disk or its machine away: clients move money from one
# account to another, and note what was acknowledged. Sourced behind lib.sh; the server is at $port.

# shellcheck disable=SC2034 # for the tests
settings=(shared_buffers=16MB max_wal_size=64MB)
accounts=2000 life=0
scripts=(-f "$T/move.sql@300") # a test may add others, which are rarer
cat >"$T/move.sql" <<'END'
\set n :n + 1
\set a random(1, :accounts)
\set b random(1, :accounts)
\set money random(1, 100)
BEGIN;
UPDATE account SET money = money - :money WHERE id = least(:a, :b);
UPDATE account SET money = money + :money WHERE id = greatest(:a, :b);
INSERT INTO moved VALUES (:life, :client_id, :n);
COMMIT;
END

bank_make() {
    sql "$port" "create table account (id int primary key, money bigint, filler text);
        insert into account select n, 1000, repeat('x', 200) from generate_series(1, $accounts) n;
        create table moved (life int, client int, n int,
            at timestamptz default clock_timestamp(), primary key (life, client, n))"
}

# bench_start NAME [OPTION of pgbench…]: four clients until they are ended, or the server is lost:
# $load is their process. What is acknowledged is noted in $PGLOGS/NAME.*. What they do follows from
# $seed, if the test has one.
bench_start() {
    local name=$1
    shift
    (cd "$T" && exec setpriv --reuid=postgres --regid=postgres --clear-groups "$PGBIN/pgbench" -n \
        -p "$port" -c 4 -j 2 -T 3600 -l --log-prefix="$PGLOGS/$name" --random-seed="${seed-rand}" \
        "$@" postgres >"$T/pgbench.log" 2>&1) &
    load=$!
    adopt "$load"
    wait_for 120 test -s "$PGLOGS/$name.$load"
}

# bank_open: money moves until bank_close, or until the server is lost. Begins a $life.
bank_open() {
    life=$((life + 1))
    bench_start "bank$life" -D n=0 -D "life=$life" -D "accounts=$accounts" "${scripts[@]}"
}
# load_runs: no client has seen an error.
load_runs() { alive "$load" && ! grep -Ei 'error|aborted|fatal' "$T/pgbench.log"; }
# As if its time were over: it finishes what is under way, and writes its log to the end.
bank_close() { kill -ALRM "$load" 2>/dev/null; wait_for 240 ended "$load"; }

# acked: how many moves of this life were acknowledged. more_acked N: more than that.
acked() { awk '$4 == 0 && $3 != "skipped"' "$PGLOGS/bank$life".* | wc -l; }
more_acked() { test "$(acked)" -gt "$1"; }

# no_money_lost WHERE
no_money_lost() {
    is "$(sql "$port" 'select sum(money) from account')" $((accounts * 1000)) \
        "$1: no money is lost"
}
# all_moves_there WHERE: those that were acknowledged, and no more than what was under way besides.
all_moves_there() {
    local there
    there=$(sql "$port" "select count(*) from moved where life = $life")
    ok "$1: all $(acked) acknowledged moves are there" test "$there" -ge "$(acked)"
    ok "$1: and 4 others at most" test "$there" -le $(($(acked) + 4))
}

amcheck() {
    if ! pg_since 14; then # it has no such program, and checks only indexes
        sql "$port" "create extension if not exists amcheck;
            select count(bt_index_parent_check(c.oid, true)) from pg_class c, pg_am a
            where a.oid = relam and amname = 'btree' and relkind = 'i' and relpersistence = 'p'"
        return
    fi
    "$PGBIN/pg_amcheck" -p "$port" --all --install-missing --heapallindexed --parent-check --jobs=2
}
