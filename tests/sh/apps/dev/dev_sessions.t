#!/bin/bash
# tier: full
# sanitizers: yes
# Idle sessions at a worktree's address move to the next database, or are told why they can't.
. "$(dirname "$0")/../../dev_lib.sh"
developer
python3 -c 'import psycopg' 2>/dev/null || skip_all 'needs python3-psycopg'
install -m 644 "$top/tests/sh/apps/dev/moved_sessions.py" "$T"
quietly dev init shop.dump && url=$(dev up --role nobody) || bail 'no address'

at "$url" "create table prices (n int); create table log (n int); create type mood as enum ();
    create function set_tenant() returns text language sql
        as 'select set_config(''app.tenant'', ''7'', false)';
    alter role nobody set app.branch = main" || bail 'no tables'
git switch -qc other
at "$url" "insert into orders values (4); alter table prices alter n type real;
    drop type mood; create type mood as enum ();
    alter role nobody set app.branch = other" || bail 'no branch'

check() { ok "$2" me timeout 90 python3 "$T/moved_sessions.py" "$url" "$1"; }
check settings 'settings and the role move with a session'
check prepared '... and prepared statements, unless their results have changed'
check listening '... and LISTEN, before anybody can notify'
check cancelling '... and its key still cancels'
check copying 'a session moves after a COPY by the extended protocol'
check transactions 'no part of an open transaction is committed anywhere'
check losses "the next statement is told what couldn't move, and doesn't run"
check commands 'a session outlasts a stop, a rename, a reset, a deletion and a failure of git'
check endings 'a shutdown is only reported in answer, but pg_terminate_backend() at once'
done_testing
