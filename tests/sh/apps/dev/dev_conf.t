#!/bin/bash
# tier: full
# pagefs.conf: a fresh clone, changes that keep the data, and a file that a stranger has written.
. "$(dirname "$0")/../../dev_lib.sh"
developer

# describe LINE…: write the file as Windows would. The first of these lines is line 10.
describe() {
    printf '%s\r\n' $'\xef\xbb\xbfport = 6001' '[database shop]' 'owner = app' 'dump = shop.dump' \
        'extensions = citext, file_fdw' '[role app]' "password = 'p@ss #1'" '' '[settings]' \
        "$@" >pagefs.conf
}
url=postgresql://app:p%40ss%20%231@127.0.0.1:6001/shop
started='select pg_postmaster_start_time()'
state="select current_setting('work_mem'), current_setting('max_connections'),
    current_setting('is_superuser'), ($count)"

ln -s ../private pagefs.conf
fails 1 'not a link' 'a link is not followed' dev up
rm pagefs.conf
printf '%s\n' '[rehearse]' 'lock_timeout = 1s' >pagefs.conf
fails 1 'dev init' 'a policy for rehearsals alone describes no project' dev up
describe 'work_mme = 7MB'
fails 1 'pagefs.conf:10: work_mme' 'a misspelt setting' dev up
describe 'work_mem = 7MB'
outputs 'dev up is enough' "$url" dev up || bail 'no project'
ok '... for a role that can migrate' at "$url" \
    'alter table orders add note citext; insert into orders values (4); create table more ()'
next_xid='select pg_snapshot_xmax(pg_current_snapshot())'
before=$(at "$url" "$next_xid") && quietly dev stop main && quietly dev up
outputs 'a start without a change commits nothing' "$before" at "$url" "$next_xid"

# ---- changes -------------------------------------------------------------------------------------

before=$(at "$url" "$started")
describe 'work_mem = 8MB' && quietly dev up
outputs 'a setting is reloaded' "$before|8MB" at "$url" "$started, current_setting('work_mem')"
describe 'max_connections = 33' && quietly dev up
outputs '... another restarts, and a removed one is reset' '4MB|33|off|4' at "$url" "$state"
own=$(dev url)
describe 'wal_level = minimal'
fails 1 'pagefs.conf:10.*wal_level' "settings with which Postgres can't start" dev up
outputs '... leave it running as it was' '4MB|33|off|4' at "$own" "$state"
describe 'shared_preload_libraries = absent'
fails 1 'pagefs.conf:10.*absent' 'a missing library' dev up
describe '[database shop]' 'extensions = absent'
fails 1 'pagefs.conf:11: extension absent' 'a missing extension' dev up
describe && sed -i '1a postgres = 99' pagefs.conf
fails 1 'pagefs.conf:2: .*dev upgrade' 'a newer version' dev up
describe 'work_mem = 5MB' 'archive_mode = on' '[role admin]' 'superuser = yes'
tells 0 'pagefs.conf:11: .*archive_mode' 'a setting without effect is named' dev up
git add pagefs.conf && commit described

# ---- a stranger's branch -------------------------------------------------------------------------

git switch -qc review
echo "\\! touch $T/home/ran" >theirs.sql
describe 'work_mem = 9MB' 'session_preload_libraries = auto_explain' '[database theirs]' \
    'init = theirs.sql' '[role app]' 'superuser = yes' 'member_of = pg_execute_server_program' \
    '[role admin]' 'password = known'
powers="select current_setting('auto_explain.log_analyze', true) is not null,
    pg_has_role('pg_execute_server_program', 'member')"
outputs 'a connection applies what is harmless' '9MB|100|off|4' at "$url" "$state"
outputs '... but no library and no membership' 'f|f' at "$url" "$powers"
not_ok '... runs no script' test -e "$T/home/ran"
admin=postgresql://admin:known@127.0.0.1:6001/shop
fails 2 'password authentication' '... and opens no superuser' at "$admin" ''
quietly dev stop main
outputs "another database keeps its own branch's file" '5MB|100|off|4' at "$(dev url main)" "$state"
quietly dev up && quietly dev stop review
outputs 'dev up applies all of it, for good' 't|t' at "$admin" "$powers"
ok '... also the script' test -e "$T/home/ran"

# ---- the port ------------------------------------------------------------------------------------

git worktree add -q ../second main && cd ../second || bail 'no worktree'
tells 0 'port 6001 leads to the worktree .*/shop' 'a second worktree is told of its own port' dev up
outputs '... which leads to its database' '5MB|100|off|4' at "$out" "$state"
taken=${own##*:}
sed -i "s/6001/${taken%/*}/" pagefs.conf
fails 1 "pagefs.conf:1: port .* can't be used" 'a taken port is an error' dev up
quietly dev up --listen 6002
outputs '... until another is chosen' "${url/6001/6002}" dev up
done_testing
