#!/bin/bash
# tier: full
# pagefs dev without an address, where each database has a URL of its own.
. "$(dirname "$0")/../../dev_lib.sh"
developer

fails 1 'pagefs dev init' 'the first step is named' dev url
fails 1 'shop.dmp: No such file' 'a mistyped file' dev init shop.dmp
not_ok '... leaves no mount' grep "$T.* fuse.pagefs" /proc/mounts
chmod 600 "$T/dev/fuse"
fails 1 'chmod 666 /dev/fuse' 'FUSE is only for root' dev init shop.dump
chmod 666 "$T/dev/fuse"
fails 1 'creates nothing' 'a wrong file' dev init /dev/null
git switch -q --detach
fails 1 'no import is complete' '... leaves nothing to copy for a detached HEAD' dev diff
git switch -q main
early=$(now)
says '^postgresql://the%20app:[0-9a-f]+@127.0.0.1:[0-9]+/postgres$' 'init' \
    dev init shop.dump || bail 'no database'
main=$out
at "$main" 'create table of_main ()' && git switch -qc feature/login
login=$(dev url) volume=$(dev list | sed -n 's/^volume: //p')
ok "the application's role can migrate" at "$login" 'create table added (); create schema more'
fails 1 'does not exist' 'a new database begins with the import' at "$login" 'table of_main'
before=$(now)
at "$login" 'delete from orders where id > 1'
is "$(at "$main" "$count") $(at "$login" "$count")" '3 1' 'each git branch has its own data'
fails 2 'password authentication' '... and password' at "${main%@*}@${login#*@}" ''
outputs psql 1 dev psql -XAtc "$count"
outputs '... in the past' 3 dev psql "@$before" -XAtc "$count"
ok 'log and undo' me pagefs undo "$(dev log -H --kind delete --table orders | cut -f2)" --apply
outputs '... bring the rows back' 3 at "$login" "$count"

# ---- the next day --------------------------------------------------------------------------------

at "$login" 'insert into orders values (4)'
for branch in main feature%2Flogin; do
    id=$(me head -n1 "$volume/../mount/branches/$branch/data/postmaster.pid") && pg_kill9 "$id" ||
        bail 'no server to kill'
done
kill9_daemon "$volume"
outputs 'after a crash, a database has the same URL' "$login" dev url
outputs '... and its commits' 4 at "$login" "$count"
says $'feature/login\trunning' 'the list' dev list -H
like "$out" $'\tchecked out' '... says what is checked out'
ok 'all is stopped' dev stop
not_ok '... and unmounted' me test -e "$volume/../mount/branches"
outputs 'a newer dump' "$login" dev init - < <(sed 's/, (3)//' shop.dump)
fails 1 'after the import' 'a wrong reset' dev reset --from "@$early"
outputs '... and that dump leave the database alone' 4 at "$login" "$count"
outputs 'a database from another' 4 at "$(dev url imported --from feature/login)" "$count"
fails 1 'imported was made from' '... which then stays' dev delete feature/login
outputs 'a reset keeps the URL' "$login" dev reset
kept=${err##* }
outputs '... and brings the newer data' 2 at "$login" "$count"
ok 'a database is deleted' dev delete imported
ok '... also with the snapshot of an undo' dev delete "$kept"
at "$login" 'insert into orders values (5)' && before=$(now) && at "$login" 'drop table orders'
outputs 'a reset to its past' 3 at "$(dev reset --from "@$before")" "$count"
git branch -m login
outputs 'a renamed branch keeps its data' 3 at "$(dev url)" "$count"
git switch -q --detach
fails 1 "isn't on a branch" 'no branch is guessed' dev url
outputs '... but one can be named' "$main" dev url main
done_testing
