#!/bin/bash
# tier: full
# In a repository, the commands outside `pagefs dev` mean the checked-out database, or refuse.
. "$(dirname "$0")/../../dev_lib.sh"
developer
pagefs() { me env -u PGUSER -u PGDATABASE pagefs "$@"; }
now() { date -u +%FT%T.%6NZ; }
from() { (cd "$1" && "${@:2}"); }

fails 2 'Begin with .dev init' 'pagefs alone says how to begin' pagefs
dev init shop.dump --database shop >/dev/null 2>&1 && url=$(dev up) || bail 'no project'
volume=$(dev list --json | jq -r .volume)
is "$(pagefs 2>&1 | grep -c '^  [a-z]')" 11 '... and then lists what fits a project'
git switch -qc fix/login
me mkdir src && cd src || bail 'no directory'
like "$(pagefs snapshot create new 2>&1)" 'of fix%2Flogin' 'a branch that was never used is meant'
at "$url" 'insert into orders values (4)'
pagefs snapshot create before >/dev/null
pagefs -V "$volume" branch create copy >/dev/null
good=$(now)
xid=$(at "$url" 'delete from orders; select txid_current()')

outputs 'branch create, also with -V' 4 pagefs psql copy -XAtc "$count"
outputs 'a time alone' 4 pagefs psql "$good" -XAtc "$count"
outputs "a git branch's name" 4 pagefs psql "fix/login@$good" -XAtc "$count"
outputs "another one's" 3 pagefs psql main -XAtc "$count"
like "$(pagefs pg log --kind delete --since -1h)" "fix%2Flogin@before-xid:$xid" 'pg log'
like "$(pagefs bisect --since "$good" "$count")" "$xid" bisect
like "$(pagefs pg diff "$good" now)" 'public.orders +0 +(0 +4|4 +0)' 'pg diff'
is "$(pagefs log --json | jq -r .branch)" fix%2Flogin log
is "$(pagefs pg du --json | jq -r .branch)" fix%2Flogin 'pg du'
like "$(pagefs rehearse -- "$PGBIN/psql" -XAtc "select current_user, ($count)" 2>&1)" \
    'the app\|0' "rehearse, as the project's role"
dev stop
ok 'undo wakes the project' pagefs undo "$xid" --apply
dev up >/dev/null
outputs '... and brings the rows back' 4 at "$url" "$count"

dev reset >/dev/null 2>&1
ok 'pg recover reaches before a reset' pagefs pg recover "$good" --table orders --as old
outputs "... and writes to today's database" 4 at "$url" 'select count(*) from old'
git switch -q main
ok '... or to the branch that it names' \
    pagefs pg recover "fix/login@$good" --table orders --as older
like "$(dev reset --from before 2>&1)" 'snapshot of fix/login' "another's snapshot is pointed out"
git switch -q fix/login
outputs '... and the table is there' 4 at "$url" 'select count(*) from older'
dev reset --from before >/dev/null 2>&1
outputs 'a reset to the snapshot has what was entered' 4 at "$url" "$count"
xid=$(at "$url" 'delete from orders; select txid_current()')
ok 'reset takes a point as pg log prints it' dev reset --from "fix%2Flogin@before-xid:$xid"

like "$(from / pagefs snapshot create x 2>&1)" 'which (database|volume)\?' 'elsewhere it is refused'
like "$(from / pagefs -V "$volume" snapshot create y)" 'of imported' '... unless it has -V'

# As in a container, pagefs can't write git's configuration.
foreign_git() { git "$@" && chown root ../.git/config; }
for name in renamed deleted; do
    foreign_git switch -qc $name && at "$url" 'select' >/dev/null
done
foreign_git switch -q fix/login
foreign_git branch -m renamed new-name
foreign_git branch -qD deleted
outputs 'in a read-only repository, only a deleted branch is pruned' 'deleted deleted' dev prune
outputs '... and a renamed one keeps its database' new-name listed new-name name

fixed() { me env "PAGEFS_DEV_DIR=${volume%/*}" pagefs dev "$@"; }
ok 'a variable can name the project' fixed list
git init -q nested
for dir in / nested; do
    fails 1 'belongs to .*/shop/.git' "... but not in $dir" from $dir fixed reset
done

chown root ..
for command in 'dev reset' 'dev init' 'snapshot create z' 'pg log'; do
    # shellcheck disable=SC2086 # several words
    fails 1 'dubious ownership' "$command passes on git's refusal" pagefs $command
done
chown nobody ..
fails 1 "git isn't installed" 'without git, too' me env "PATH=$T/bin" pagefs dev reset
outputs '... and nothing has changed' 4 at "$url" "$count"
mv ../.git/HEAD ../HEAD
ok 'dev stop works in a broken repository' dev stop
mv ../HEAD ../.git/HEAD
done_testing
