#!/bin/bash
# tier: full
# What a project remembers, what it makes of a dump, and what it does while it loads one.
. "$(dirname "$0")/../../dev_lib.sh"
developer
manual=$top/man/pagefs.5

# documented COMMAND…: pagefs(5) has all fields of its JSON, which is left in $out.
documented() {
    local entry
    entry=$(sed -n '/^\.Ss Databases/,/^\.Sh/p' "$manual" | tr ' ' '\n' | sed 's/?$//' | sort -u)
    run dev "$@" --json
    is "${out:0:1}$(jq -r '[paths | .[-1] | strings] | unique[]' <<<"$out" |
        comm -23 - <(echo "$entry"))" '{' "dev $1 --json" || diag "$err"
}

cat >>shop.dump <<'SQL'
CREATE EXTENSION file_fdw;
CREATE SCHEMA logs;
SQL
documented init shop.dump --database shop --role web --set work_mem=7MB --exclude-schema logs
documented up
url=$(jq -r .url <<<"$out")
state="select current_database(), current_user, current_setting('work_mem'),
    to_regnamespace('logs'), ($count)"
outputs 'the names that were asked for lead to the tables' 'shop|web|7MB||3' at "$url" "$state"
ok '... which the role may change' at "$url" 'alter table orders add note text'
documented diff
is "$(jq -r .text <<<"$out" | grep '^[-+]')" '+    note text' '... as diff shows'
ok 'a test database' at "${url%/*}/postgres" 'create database test_shop'
ok "... gets the dump's extension" at "${url%/*}/test_shop" \
    "create extension if not exists file_fdw; comment on extension file_fdw is 'x'"

# ---- a newer dump --------------------------------------------------------------------------------

# The load waits in its last statement, until the gate is opened.
mkfifo -m 666 "$T/gate"
{ sed 's/, (3)//' shop.dump && echo "COPY (SELECT) TO PROGRAM 'touch $T/home/in; cat $T/gate';"; } \
    >new.dump
spawn dev init new.dump
loading=$!
wait_for 120 test -e "$T/home/in" || bail 'nothing is loaded'
git switch -qc during
outputs 'a load holds up no new branch' 3 at "$url" "$count"
outputs '... and no reset, which gives the last import' "$url" dev reset
outputs '... whole' 'shop|web|7MB||3' at "$url" "$state"
fails 1 'is loading a dump' '... but another load' dev init shop.dump
: >"$T/gate"
ok 'the load ends' wait "$loading"
at "$url" 'insert into orders values (7), (8)' && before=$(now)
documented reset
kept=$(jq -r .kept_as <<<"$out")
outputs 'the newer dump has the same options' 'shop|web|7MB||2' at "$url" "$state"
fails 1 'name the one that is to replace it' 'a dump is not replaced by nothing' dev init

# ---- the past ------------------------------------------------------------------------------------

outputs 'the past is there after a reset' 5 dev psql "@$before" -XAtc "$count"
says $'shop\t2\t' '... with its transactions' dev log "@$before" -H --table orders --kind insert
documented delete "$kept"
fails 1 'no longer kept' "... and once it is gone, no other is shown" dev reset --from "@$before"

# ---- a command's own copy ------------------------------------------------------------------------

# shellcheck disable=SC2016 # for the inner shell
prints 3 '^2$' 'run' dev run -- sh -c 'psql -XAtc "$0" "$DATABASE_URL"; psql -Xqc "$1"; exit 3' \
    "$count" 'drop table orders'
outputs '... leaves the database alone' 2 at "$url" "$count"
# shellcheck disable=SC2016
run dev run -- sh -c 'kill -KILL $PPID'
documented list
is "$(jq -c '[.databases[].kind] | unique' <<<"$out")" '["branch","kept"]' \
    '... and no copy, even if it is killed'
fails 1 'none is called shop' 'a load that fails' dev init - <<'SQL'
CREATE TABLE public.a ();
CREATE DATABASE other;
\connect other
CREATE TABLE public.b ();
SQL
outputs '... leaves the last import' 2 at "$(dev url scratch)" "$count"
documented url
documented upgrade --pg-bindir "$PGBIN"
state_file=$(project_dir)/project.json
quietly me pagefs retention -V "$(project_dir)/volume" --time 1h
jq '.retention = {keep_ns: 172800000000000, keep_bytes: 0}' "$state_file" >"$T/state"
cat "$T/state" >"$state_file"
says '2d of history' 'after a killed prune, the next command turns history on' \
    me pagefs retention -V "$(project_dir)/volume"
documented prune
documented stop
done_testing
