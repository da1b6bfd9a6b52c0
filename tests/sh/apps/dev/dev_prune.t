#!/bin/bash
# tier: full
# sanitizers: address
# A dry run of pagefs dev changes nothing, and a real prune deletes only what git no longer needs.
. "$(dirname "$0")/../../dev_lib.sh"
developer
need python3

for verb in init up url reset stop delete upgrade; do
    fails 2 'unrecognized option' "$verb has no dry run" dev "$verb" --dry-run
done

main=$(dev init shop.dump 2>"$T/init.log") || bail "no database: $(<"$T/init.log")"
project=$(project_dir)
volume() { me env "PAGEFS_VOLUME=$project/volume" pagefs "$@"; }
names() { volume "$1" list --json | jq -r '[.. | .name? | strings] | sort | join(" ")'; }
# A database that needs no server: the next command ties it to its git branch.
add_database() { git branch "$1" && quietly volume branch create "$1" && quietly dev list; }

kept=$(dev reset --json 2>/dev/null | jq -r .kept_as)
add_database merged && add_database open && git branch -qD merged || bail 'no git branches'
quietly volume snapshot create of-open --of open
quietly volume snapshot create of-merged --of merged
# The files of a load, which --history takes for those of a failed one unless it is running.
load=$project/mount/branches/imported/.incomplete
me mkdir "$load"
before=$(now)
at "$main" 'delete from orders where id > 1'

# ---- dry runs ------------------------------------------------------------------------------------

branches=$(names branch)
outputs 'a dry run' 'would delete merged' dev prune --dry-run
outputs '... deletes no database' "$branches" names branch
json '.deleted | join(" ")' "merged $kept" 'one with --history' dev prune --history -n --json
outputs '... deletes no earlier state' "$branches" names branch
outputs '... no snapshot' 'of-merged of-open' names snapshot
ok '... no file' me test -d "$load"
outputs '... and no history' 3 dev psql "@$before" -XAtc "$count"

xid=$(dev log -H --kind delete --table orders | cut -f2)
ok 'a dry run of undo' me pagefs undo "$xid" --dry-run
outputs '... changes no row' 1 at "$main" "$count"
ok 'one with --apply' me pagefs undo "$xid" --apply --dry-run
outputs "... doesn't either" 1 at "$main" "$count"

# ---- real ones -----------------------------------------------------------------------------------

outputs 'prune deletes what it has announced, and not the copy of a running command' \
    $'deleted merged\n1' dev run -- sh -c "pagefs dev prune && psql -XAtc '$count'"
json '[.databases[].name] | join(" ")' "$kept main open" '... nor the others' dev list --json
outputs '... nor their snapshots' of-open names snapshot

# while_loading COMMAND…: holds the lock that `dev init` holds.
while_loading() {
    me python3 -c 'import fcntl, subprocess, sys
with open(sys.argv[1], "w") as lock:
    fcntl.lockf(lock, fcntl.LOCK_EX)
    sys.exit(subprocess.call(sys.argv[2:]))' "$project/load.lock" "$@"
}
outputs '--history deletes earlier states' "deleted $kept" while_loading pagefs dev prune --history
says '7d of history' '... and turns history on again' volume retention
ok '... and spares a running load' me test -d "$load"
outputs '... and the present data' 1 at "$main" "$count"
outputs '... but no snapshot' '' names snapshot
quietly dev prune --history
not_ok '... and no failed load' me test -d "$load"

# After a reset to its own past, a database's first state is in a branch that gets deleted.
main=$(dev reset 2>/dev/null) && first=$(at "$main" 'select current_database()')
at "$main" 'create table events as select md5(n::text) from generate_series(1, 30000) n'
main=$(dev reset --from main 2>/dev/null) && at "$main" 'drop table events' &&
    quietly dev prune --history || bail 'no reset'
says '-CREATE TABLE public.events' '--history keeps the state that dev diff compares with' dev diff
echo 'CREATE TABLE notes ();' >notes.sql
printf '%s\n' '[database notes]' 'dump = notes.sql' >pagefs.conf
quietly dev up && quietly dev prune --history || bail 'no load'
says '-CREATE TABLE public.events' '... also after a load' dev diff --database "$first"
quietly volume snapshot delete "$(names snapshot)" && quietly dev prune --history
fails 1 'no longer kept.*pagefs dev reset --from main' '... and without it, dev diff refuses' \
    dev diff
rm pagefs.conf
quietly dev reset --from main && quietly dev reset
outputs '... and the next reset gives it up' '' names snapshot

latin1=$T/home/$'caf\xe9'
quietly dev up && git worktree add -q --detach "$latin1"
in_latin1() { (cd "$latin1" && at "$(dev url)" "$1"); }
in_latin1 'create table kept as select 7' && quietly dev stop
quietly dev prune
outputs "a worktree whose name isn't UTF-8 keeps its database" 7 in_latin1 'table kept'
done_testing
