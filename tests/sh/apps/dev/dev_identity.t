#!/bin/bash
# tier: full
# Branches, worktrees and programs that are hard to recognize get their own database, or none.
. "$(dirname "$0")/../../dev_lib.sh"
developer
quietly dev init shop.dump && url=$(dev up) || bail 'no project'

# A reflog has whole seconds.
begin() { commit "before $1" && git switch -qc "$1"; }
add_order() { at "$url" 'insert into orders values (4)'; }

begin fix && add_order && begin squashed && git branch -M fix
outputs 'a branch that replaces its own parent keeps the data' 4 at "$url" "$count"
git switch -q main && begin retry && git branch -M fix
outputs 'one that replaces another branch has the data of its parent' 3 at "$url" "$count"
outputs '... and the replaced data is kept' 4 at "$(dev url 'fix~1')" "$count"
git switch -q main && begin plumbed && add_order && git switch -q main
git update-ref -d refs/heads/plumbed && begin plumbed
outputs 'so has one whose name was freed by update-ref' 3 at "$url" "$count"
add_order && commit later && git reflog delete 'plumbed@{1}' && quietly dev list
outputs 'a branch whose reflog expires keeps its data' 4 at "$url" "$count"

# It sets its title, and asks for its server's port.
cat >titled.py <<'PYTHON'
import ctypes, os, sys, psycopg
start, end = map(int, open('/proc/self/stat').read().split()[49:51])
environment = dict(os.environ)
ctypes.CDLL(None).clearenv()
ctypes.memset(start, ord(' '), end - start)
if os.fork():
    os.wait()
else:
    port, = psycopg.connect(sys.argv[1]).execute('show port').fetchone()
    print('copy' if port == environment['PGPORT'] else 'original')
PYTHON
outputs 'dev run knows a program that sets its title' copy dev run -- python3 titled.py "$url"
outputs '... also below a shell' copy dev run -- sh -c "python3 titled.py $url; true"

git branch twin && git worktree add -q ../twin twin && cd ../twin || bail 'no worktree'
at "$(dev url)" 'insert into orders values (5)' && git worktree add -qb child ../child twin
outputs "a worktree's start point chooses among branches at one commit" 5 \
    at "$(dev url child)" "$count"
mv ../shop/.git/worktrees/twin "$T/lost"
fails 1 "git doesn't tell" 'a broken worktree is refused' me pagefs snapshot create x
ok '... but dev stop finds its project' dev stop
ok '... and stops it' is_down "$url"
done_testing
