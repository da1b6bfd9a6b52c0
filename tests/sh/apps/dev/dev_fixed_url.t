#!/bin/bash
# tier: full
# An application whose connection settings are fixed: `dev run` and `rehearse` give it their copy,
# and it is told how to get a deleted database back.
. "$(dirname "$0")/../../dev_lib.sh"
developer
need script
printf '%s\n' 'port = 5432' '[role app]' 'password = secret' 'createrole = yes' '[database shop]' \
    'init = schema.sql' >pagefs.conf
echo 'create table orders (id int primary key); insert into orders values (1), (2), (3)' >schema.sql
git add . && commit project && quietly dev up
url=postgresql://app:secret@localhost:5432/shop
echo "exec $PGBIN/psql -XAtqw -v ON_ERROR_STOP=1 \"\${URL-$url}\" \"\$@\"" >app.sh

# ---- dev run -------------------------------------------------------------------------------------

dev run -- env -i setsid -f sh -c 'until test -e go; do sleep 0.1; done
    sh app.sh -c "delete from orders"; touch done' >leftover.log 2>&1
touch go && wait_for 30 test -e 'done'
like "$(<leftover.log)" 'copy is gone' 'a daemon that outlives its run is refused'
outputs 'its tests change the copy' 0 dev run -- sh app.sh -c 'delete from orders' -c "$count"
outputs '... also without their environment' 0 \
    dev run -- env -i sh app.sh -c 'delete from orders' -c "$count"
outputs '... or their parent' 0 dev run -- sh -c "
    env -i setsid -f sh app.sh -c 'delete from orders' -c '$count' | cat"
outputs '... or with only their environment, as from a service' 0 \
    dev run -- prlimit --locks=unlimited sh app.sh -c 'delete from orders' -c "$count"
outputs '... or with neither, as below sudo' 0 \
    dev run -- env -i prlimit --locks=unlimited sh app.sh -c 'delete from orders' -c "$count"
outputs '... and not the original' 3 at "$url" "$count"
fails 2 'password authentication' '... and still need the password' \
    dev run -- env "URL=${url/secret/wrong}" sh app.sh -c ''
outputs 'a role that the tests create can log in' tester dev run -- sh -c "
    sh app.sh -c \"create user tester password 'its'\" &&
    URL=${url/app:secret/tester:its} sh app.sh -c 'select user'"
outputs 'a session stays on the copy when git switches' 2 dev run -- sh app.sh \
    -c 'create temp table t ()' -c 'delete from orders where id = 1' \
    -c '\! git switch -qc other && pagefs dev psql -c select >/dev/null 2>&1' -c "$count; table t"
git switch -q main
outputs 'two runs have a copy each' $'1\n2' dev run -- sh -c "
    sh app.sh -c 'delete from orders where id = 1'
    pagefs dev run -- sh app.sh -c 'delete from orders where id > 1' -c '$count'
    sh app.sh -c '$count'"
git worktree add -q ../second other && cd ../second || bail 'no worktree'
outputs 'a run in another worktree may use this port' 0 \
    dev run -- sh ../shop/app.sh -c 'delete from orders' -c "$count"
cd ../shop || exit
outputs '... and leaves this database alone' 3 at "$url" "$count"

# ---- rehearse ------------------------------------------------------------------------------------

migration='alter table orders add note text'
columns="select count(*) from information_schema.columns where table_name = 'orders'"
says '1 statement' "rehearse observes the application" \
    me pagefs rehearse -- env -i sh app.sh -c "$migration"
says '1 statement' '... also if an argument has the URL' \
    me pagefs rehearse -- "$PGBIN/psql" -X "$url" -c "$migration"
says '1 statement' '... or it connects by IPv6' \
    me pagefs rehearse -- env "URL=${url/localhost/[::1]}" sh app.sh -c "$migration"
outputs 'the original is as it was' 1 at "$url" "$columns"
echo "$PGBIN/psql -Xw '$(dev url main)' -c select" >other.sh
fails 2 'stopped a connection' 'other servers are still guarded' me pagefs rehearse -- sh other.sh
tells 2 'leads to the original' 'without the guard, there is a warning' \
    me pagefs rehearse --allow-connect all -- true
# shellcheck disable=SC2016 # the command's variables
fails 2 "rehearsal's password" "the rehearsal's own port still has a password" \
    me pagefs rehearse -- sh -c 'PGPASSWORD=secret psql -Xw -c select'

# ---- names, and deleting -------------------------------------------------------------------------

git switch -qc feature/tax && at "$url" 'insert into orders values (4)'
shown_by() { me script -qec "pagefs $*" /dev/null </dev/null; }
for command in 'dev log' 'snapshot create one' 'snapshot list' 'branch list' status; do
    is "$(shown_by "$command" | grep -o 'feature[^ ]*tax' | sort -u)" feature/tax \
        "$command spells a branch as git does"
done
says 'feature%2Ftax' 'a script gets the name that is in branches/' me pagefs branch list
fails 1 "'no/such'.* feature/tax" 'errors have the names of git' dev reset --from no/such
ok 'other commands take such a name' me pagefs pg stop feature/tax
ok '... also those for branches' me pagefs branch expire feature/tax never

said=$(dev delete feature/tax 2>&1)
outputs 'after dev delete, the URL leads to a new database' 3 at "$url" "$count"
read -ra way_back <<<"$(cut -d'`' -f2 <<<"$said")"
quietly me "${way_back[@]}"
outputs '... and the command that it has printed brings the data back' 4 at "$url" "$count"

at "${url%/*}/postgres" 'drop database shop'
fails 2 'HINT: .*dev log --since -1h.*dev reset --from' 'dropdb leads to a hint' at "$url" "$count"
point=$(dev log --since -1h | grep -o '[^ ]*@before-xid:[0-9]*  DROP DATABASE' | cut -d' ' -f1)
quietly dev reset --from "$point"
outputs '... which works' 4 at "$url" "$count"
done_testing
