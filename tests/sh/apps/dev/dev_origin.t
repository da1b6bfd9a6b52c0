#!/bin/bash
# tier: full
# A new git branch begins with the data that fits its code.
. "$(dirname "$0")/../../dev_lib.sh"
developer

# write N: the file of migration N. add N: commit that, too.
write() { echo "create table m$1 ()" | me tee "$1.sql" >/dev/null; }
add() { write "$1" && git add "$1.sql" && commit "$1"; }
migrate() { at "$url" "$(cat "$1.sql")"; }
order() { at "$url" "insert into orders values ($1)"; }
# The last order, and the migrations that have run.
state() {
    at "$url" "select concat_ws(' ', (select max(id) from orders),
        string_agg(tablename, ' ' order by tablename)) from pg_tables where tablename ~ '^m'"
}
# git notes whole seconds, and a migration is taken to begin a second before its first DDL.
time_passes() { sleep 1.1; }
start() { dev init "$T/home/shop/shop.dump" >/dev/null 2>&1 && url=$(dev up) || bail 'no project'; }

git branch ancient
add 0
git switch -qc upstream
for n in 1 2 3; do add $n && git tag c$n; done
git switch -q main
start
migrate 0

git merge -q c1 && migrate 1 && order 11
time_passes
git merge -q c3 && migrate 2 && migrate 3 && order 13
git switch -qc review c1
outputs 'an older branch gets the data that main had at its commit' '11 m0 m1' state
like "$(dev list 2>&1)" "review began with main as it was at commit $(git rev-parse --short c1)" \
    '... and the list says so'
git fetch -q . c2:refs/heads/skipped && git switch -q skipped
outputs 'a fetched one, from a commit that main has skipped, gets the one before' '11 m0 m1' state
ok '... and can migrate' migrate 2
git switch -q ancient
outputs 'one that is older than all history gets the import' 3 state

git switch -q main
git branch colleague
git switch -qc mine
order 14
at "$url" 'create database test'
at "${url%/*}/test" 'create table fixture ()'
time_passes
order 15
time_passes
git branch earlier
write 4 && migrate 4 && order 16 && add 4
git switch -q earlier
outputs 'a migration that ran before it was committed is left out' '15 m0 m1 m2 m3' state
git switch -q mine && git switch -qc later
outputs 'a branch with all commits gets the present' '16 m0 m1 m2 m3 m4' state
add 5 && migrate 5 && order 17
git branch before-notes
echo see m5 | me tee NOTES >/dev/null && git add NOTES && commit notes
git switch -q before-notes
outputs "a commit that only uses its table isn't taken for it" '17 m0 m1 m2 m3 m4 m5' state
time_passes
add 6 && migrate 6
git reset -q --hard HEAD~
ok 'after git reset, a reset goes back to the commit' dev reset --from @commit:HEAD
outputs '... without the dropped migration' '17 m0 m1 m2 m3 m4 m5' state

git switch -q main && git merge -q mine && dev reset >/dev/null 2>&1
git reflog expire --expire=now --all
git switch -q colleague
# shellcheck disable=SC2016 # for the command's shell
outputs 'the commits are recorded, and lead to before a reset, for dev run' 13 \
    dev run -- sh -c '"$0" -XAtc "select max(id) from orders"' "$PGBIN/psql"
outputs '... as for the address' '13 m0 m1 m2 m3' state
dev prune --history >/dev/null
git switch -qc pruned main~4
outputs 'without history, it is the import' 3 state
dev stop

repository detached
for n in 1 2 3; do add $n && git tag c$n; done
git checkout -q c1
start
migrate 1 && order 11
git checkout -q c2
outputs 'if HEAD is always detached, a later commit continues with the data' '11 m1' state
migrate 2 && order 12
git checkout -q c1
outputs '... an earlier one gets its own' '11 m1' state
git checkout -q c3
outputs '... and the nearest commit decides, not the last visit' '12 m1 m2' state
done_testing
