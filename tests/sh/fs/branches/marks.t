#!/bin/bash
# tier: full
# postgres: each version
# Marks in the journal, with a real Postgres: times that agree with the clock, LSNs that agree with
# what Postgres says it has written, and the directories that have had a postmaster.pid.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq
unset PAGEFS_VOLUME

# number LSN: of 0/16B3748
number() { printf '%d' $((0x${1%/*} << 32 | 0x${1#*/})); }

# marks [FILTER]: the time marks in the journal, oldest first, an object a line.
marks() {
    pagefs journal dump "$v" --entries --json |
        jq -c 'select(.entries) | .lsn as $lsn | .entries[] | select(.mark == "time") |
            . + {lsn: $lsn}'
}

flushed() { sql "$port" 'select pg_current_wal_flush_lsn()'; }

# At least as far as that? As told by the newest mark; so that there is one, something is written.
marked_up_to() {
    touch "$m/empty" && test "$(number "$(marks | tail -n1 | jq -r .pg_lsn)")" -ge "$1"
}

now_ns() { date +%s%N; }

v=$T/v m=$T/m port=$(free_port)
began=$(now_ns)
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
mkdir "$m/empty"
ok 'initdb' pg_init "$m/pg"
ok 'Postgres starts' pg_start "$m/pg" "$port"
sql "$port" 'create table t (n int)' >/dev/null

# ---- what Postgres says, and what the marks say -------------------------------------------------

sql "$port" 'insert into t select generate_series(1, 1000)' >/dev/null
here=$(flushed)
ok 'what Postgres has flushed is marked' wait_for 20 marked_up_to "$(number "$here")"
sql "$port" 'insert into t select generate_series(1001, 2000)' >/dev/null
there=$(sql "$port" 'select pg_current_wal_insert_lsn()')
ok 'never more than there is' test "$(number "$(marks | tail -n1 | jq -r .pg_lsn)")" -le \
    "$(number "$there")"
ok 'pgbench -i' as_postgres "$PGBIN/pgbench" -i -s 2 -q -p "$port" postgres
ok 'pgbench' as_postgres "$PGBIN/pgbench" -n -c 2 -T 3 -p "$port" postgres
end=$(flushed)
pg_stop "$m/pg"
checkpoint=$("$PGBIN/pg_controldata" "$m/pg" | sed -n 's/^Latest checkpoint location: *//p')
length=$("$PGBIN/pg_waldump" -p "$m/pg/pg_wal" -s "$checkpoint" -n 1 |
    sed -n 's|.*len (rec/tot): *[0-9]*/ *\([0-9]*\),.*|\1|p')
umount_vol "$m"
ended_at=$(now_ns)

marks >"$T/marks"
last=$(tail -n1 "$T/marks" | jq -r .pg_lsn)
diag "$(wc -l <"$T/marks") marks; flushed $end, last checkpoint at $checkpoint, last mark $last"
at=$(number "$checkpoint")
wanted=$((at + (length + 7) / 8 * 8))
# Where it goes over the end of a page of WAL, the next page has a header.
test $((at / 8192)) = $(((wanted - 1) / 8192)) || wanted=$((wanted + 24))
is "$(number "$last")" "$wanted" \
    'after it has ended, the last mark is at the end of its last record'
ok 'there are ten a second at most' test "$(wc -l <"$T/marks")" -le \
    $(((ended_at - began) / 100000000 + 3))
ok '... and not much fewer while something is written' test "$(wc -l <"$T/marks")" -ge 25
ok 'times grow' jq -es '[.[].time_ns] == ([.[].time_ns] | sort)' "$T/marks"
jq -r .pg_lsn "$T/marks" | while read -r lsn; do number "$lsn" && echo; done >"$T/numbers"
ok 'Postgres LSNs grow' sort -c -n "$T/numbers"
ok 'the first is of the beginning' test "$(head -n1 "$T/marks" | jq .time_ns)" -ge "$began"
ok 'the last is of the end' test "$(tail -n1 "$T/marks" | jq .time_ns)" -le "$ended_at"

ok 'the text has them, too' sh -c \
    "pagefs journal dump $v --entries | grep 'M time .* Postgres $last'"

# ---- postmaster.pid ------------------------------------------------------------------------------

pagefs journal dump "$v" --entries --json |
    jq -c '.entries[]? | select(.mark == "postmaster.pid") | .ino' >"$T/pids"
is "$(wc -l <"$T/pids")" 1 'one directory has had a postmaster.pid'
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
is "$(<"$T/pids")" "$(($(stat -c %i "$m/pg") & (1 << 44) - 1))" '... the data directory'
ok 'Postgres starts again' pg_start "$m/pg" "$port"
pg_stop "$m/pg"
umount_vol "$m"
pagefs journal dump "$v" --entries --json |
    jq -c '.entries[]? | select(.mark == "postmaster.pid") | .ino' >"$T/pids2"
is "$(<"$T/pids2")" "$(<"$T/pids")" '... which is marked once'

# ---- points --------------------------------------------------------------------------------------

ok 'a branch of a Postgres LSN' pagefs branch create --volume "$v" at-lsn --from "main@pg:$here"
run pagefs branch create --volume "$v" far --from 'main@pg:FF/0'
like "$err" 'has no Postgres WAL up to FF/0' 'one that was never written is refused'
fork=$(pagefs branch list --volume "$v" --json |
    jq -r '.branches[] | select(.name == "at-lsn").fork')
later=$(awk -v here="$(number "$here")" '$1 >= here { print NR; exit }' "$T/numbers")
ok '... lies where the marks say' test "$(number "$fork")" -le \
    "$(number "$(sed -n "${later}p" "$T/marks" | jq -r .lsn)")"
pagefs log --volume "$v" --json >"$T/log"
ok 'pagefs log has the marks' \
    jq -e '[.events[] | select(.kind == "mark")] | length >= 25' "$T/log"
ok '... and the branch' \
    jq -e '.events[] | select(.kind == "branch" and .name == "at-lsn")' "$T/log"
ok 'pagefs diff finds what Postgres did since' sh -c \
    "pagefs diff --volume $v at-lsn main --json | jq -e '.stat.pages > 100 and
        ([.files[].path | select(startswith(\"pg/pg_wal/\"))] | length > 0)'"

# ---- a branch that nobody has used for a while ---------------------------------------------------

# Its tree is closed, while the kernel goes on knowing the names of its files.
pg=$m/branches/at-lsn/pg
closed() { pagefs status "$v" --json | jq -e '[.branches[].name] == ["main"]'; }
mount_vol "$v" "$m" -o idle=1 || bail 'no mount'
ok 'Postgres runs on the branch' pg_start "$pg" "$port"
ls -lR "$pg/pg_wal" >/dev/null
pg_stop "$pg"
ok 'the branch is closed when nobody uses it' wait_for 30 closed
ok 'Postgres starts again on it' pg_start "$pg" "$port"
sql "$port" 'create table late as select generate_series(1, 1000) i' >/dev/null
here=$(flushed)
pg_stop "$pg"
ok '... and LSNs it has had since are known' pagefs branch create \
    --volume "$v" later --from "at-lsn@pg:$here"
umount_vol "$m"
ok 'the volume is clean' pagefs check "$v"

done_testing
