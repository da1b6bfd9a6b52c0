#!/bin/bash
# tier: full
# sanitizers: yes
# A worktree's address: who gets in, where statements go after a switch, and when servers run.
. "$(dirname "$0")/../../dev_lib.sh"
. "$(dirname "$0")/../../examples.sh"
developer
python3 -c 'import psycopg' 2>/dev/null || skip_all 'needs python3-psycopg'
install -m 644 "$top/tests/sh/apps/dev/switched_clients.py" "$T"
is_stopped() { test "$(listed "$1" state)" = stopped; }

ok 'the guide' me bash -ec "$(examples docs/guides/dev.md)" || bail 'no address'
url=$(sed -n 's/^DATABASE_URL=//p' .env)
outputs 'the URL stays the same' "$url" dev up
git switch -q main
main=$(dev url)

# ---- who gets in ---------------------------------------------------------------------------------

for mode in disable require; do
    outputs "the address takes sslmode=$mode" 1 at "$url?sslmode=$mode" 'select 1'
    outputs '... and so does the server' 1 at "$main?sslmode=$mode" 'select 1'
done
fails 2 'password authentication failed' 'a wrong password' at "${url/@/0@}" ''
fails 2 'password authentication failed' "one role's password is not another's" \
    at "${url/the%20app/nobody}" ''
outputs 'another role, on request' nobody at "$(dev up --role nobody)" 'select current_user'
fails 124 'canceling statement due to user request' 'a Ctrl-C cancels' \
    timeout -s INT 1 "$PGBIN/psql" -Xc 'select pg_sleep(60)' "$url"
outputs 'a large result' 3000001 bash -c \
    "'$PGBIN/psql' -XAtc \"select repeat('x', 3000000)\" '$url' | wc -c"

# ---- a switch ------------------------------------------------------------------------------------

outputs 'after a switch, idle clients go on, and the others get an error' \
    "$(printf '%s\n' answered ended answered ended ended)" \
    me python3 "$T/switched_clients.py" "$url" "$(listener_of "$url")" 'fix/50%@2'
outputs '... and none has written to the previous database' 3 at "$main" "$count"
outputs '... and only the idle ones to the new one' $'10\n12' \
    at "$url" 'select id from orders where id > 3 order by id'
at "$url" 'delete from orders where id > 3; insert into orders values (4)'
outputs 'a name with an @' 4 dev run --from 'fix/50%@2' -- psql -XAtc "$count"

# in_session COMMAND: the same session counts the rows after it.
in_session() {
    me "$PGBIN/psql" -XAtq -v ON_ERROR_STOP=1 "$url" -c 'select' -c "\\! $1" -c "$count"
}
outputs 'a session outlasts a switch to its own branch, and a change of the configuration' 4 \
    in_session "git switch -q 'fix/50%@2' && git config a.b c"
outputs '... and moves to a new branch of the same name' 3 \
    in_session "git switch -q main; git branch -qD 'fix/50%@2'; git switch -qc 'fix/50%@2'"
outputs "... which doesn't get the deleted one's rows" 3 at "$url" "$count"
is "$(listed 'fix/50%@2~1' kind)" orphaned '... as those are set aside'

at "$url" 'insert into orders values (5)' && git branch -c copy && git switch -q copy
outputs 'a copied branch begins with its original' 4 at "$url" "$count"

git switch -qc older && at "$url" 'insert into orders values (9)' && own=$(dev url)
git switch -qc newer main && at "$url" '' && git switch -q older && git branch -M newer
outputs 'a branch that overwrites another keeps its rows' 5 at "$url" "$count"
outputs '... and its own URL' 5 at "$own" "$count"
git switch -q main && git branch -qD newer && quietly dev url newer && quietly dev prune
is "$(listed newer state)/$(listed 'newer~1' state)" running/ 'prune spares what dev url serves'

git switch -qc "$(printf 'long/%.0s' {1..50})"$'\xe4'
ok 'a name that is too long for a volume, and not UTF-8' at "$url" 'delete from orders'
git switch -q main

mv .git/HEAD "$T/HEAD"
fails 2 "git doesn't tell" 'no database is guessed if git fails' at "$url" "$count"
mv "$T/HEAD" .git/HEAD

# ---- sleep ---------------------------------------------------------------------------------------

git switch -q feature/login
outputs 'a shorter idle time' "$url" dev up --idle 1s
ok '... and the server sleeps' wait_for 60 is_stopped feature/login
outputs '... until a client comes' 3 at "$url" "$count"
outputs '... and not while one is connected' 3 in_session 'sleep 2'
is "$(listed main state)" running 'a server from dev url stays up'

# ---- from a container ----------------------------------------------------------------------------

spawn unshare -n sleep 600
container=$!
has_own_network() { test "$(readlink "/proc/$container/ns/net")" != "$(readlink /proc/$$/ns/net)"; }
inside() { nsenter -t "$container" -n "$@"; }
wait_for 60 has_own_network && ip link add bridge type veth peer name eth0 netns "$container" &&
    ip address add 10.75.0.1/24 dev bridge && ip link set bridge up &&
    inside ip address add 10.75.0.2/24 dev eth0 && inside ip link set eth0 up || bail 'no network'
from_inside() { inside "$PGBIN/psql" -XAtwc "$count" "${url/127.0.0.1/10.75.0.1}"; }
fails 2 'refused' "a container can't reach it" from_inside
fails 1 'must be HOST' 'a wrong --listen' dev up --listen 99999
fails 1 '10.75.0.9' "... or another machine's" dev up --listen 10.75.0.9
outputs '... changes nothing' 3 at "$url" "$count"
outputs 'on request' "$url" dev up --listen 0.0.0.0
outputs '... it can' 3 from_inside
PGSSLMODE=disable fails 2 'need TLS.*--insecure' '... but not without TLS' from_inside
PGSSLMODE=disable outputs '... which clients on loopback can do without' 3 at "$url" "$count"
quietly dev up --insecure && quietly dev up
PGSSLMODE=disable outputs '... and others after --insecure, which is kept' 3 from_inside
quietly dev up --listen 0.0.0.0
PGSSLMODE=disable fails 2 'need TLS' '... until the next --listen' from_inside

# ---- the repository is cloned again --------------------------------------------------------------

at "$main" 'insert into orders values (6)'
ok 'all is stopped' dev stop
ok '... the address, too' is_down "$url"
rm -rf .git && git init -qb main && commit first
outputs 'a new clone in the same place finds the data' 4 at "$(dev up)" "$count"
done_testing
