#!/bin/bash
# tier: full
# sanitizers: address
# postgres: each version
# A strict rehearsal in a team's CI: the policy in pagefs.conf, one finding for each cause, failed
# statements, and a verdict that no stopwatch decides.
. "$(dirname "$0")/schemas_lib.sh"

new_schema "create table orders (id serial primary key, note text);
    insert into orders (note) select 'n' from generate_series(1, 12000);
    create unlogged table archive as table orders;
    alter table archive set logged; create table tags (id int primary key, name text);
    create table runs (id serial primary key, version int); create table log (version int);
    create function log() returns trigger language plpgsql
        as 'begin insert into @.log values (new.version); return new; end';
    create trigger log after insert on runs for each row execute function log();
    create table base (id int, a int); create index lost on base (id, a);
    $(seq -f 'create view v%.0f as select a from base;' 40) create table alembic_version (v int)"
create_schemas
quietly as web -c "insert into s1.orders (note) values ('new')" \
    -c 'insert into s1.runs (version) values (1)' || bail "the application doesn't work"
mkdir -p "$T/repo/.git" "$T/repo/service" && cd "$T/repo/service" || bail 'no repository'

# strict SQL [OPTION...]: with a psql that goes on after errors, and exits with 0.
strict() {
    printf 'set search_path = s1;\n%s;\n' "$1" >"$T/migration"
    pagefs rehearse --strict --show-values -d shop --role owner "${@:2}" -- \
        psql -Xq -o /dev/null -f "$T/migration"
}
policy() { printf '%s\n' '[rehearse]' "$@" >../pagefs.conf; }
errors() { grep -c '^  error:' <<<"$out"; }
advised() { sed -n 's/^ *If it is meant: //p' <<<"$out"; }

# ---- a first run ---------------------------------------------------------------------------------

usual='begin; alter table orders rename note to remark; alter table tags add b int;
    create index on archive (id); commit'
prints 1 "isn't safe" "without a policy, today's rules apply" strict "$usual"
is "$(errors)" 3 '... with one error each for the old code, the index and lock_timeout'
sed -n '/^ *\[rehearse\]/,/^$/p' <<<"$out" >../pagefs.conf
is "$(awk '{ print $1 }' ../pagefs.conf | xargs)" \
    '[rehearse] lock_timeout old_code_runs unused_tables' 'it proposes a policy'
prints 1 'error: s1.orders is locked[^:]*, while many rows' \
    '... under which only the table in use is an error' strict "$usual"
unlike "$out" '\[rehearse\]' '... and nothing more is proposed'
prints 0 'Policy: old_code_runs = no.*Policy: unused_tables' \
    '... until the index is built after the commit' \
    strict "${usual/create index on archive (id); commit/commit; create index on archive (id)}"

# ---- the keys ------------------------------------------------------------------------------------

policy 'lock_timeout = 500ms'
prints 1 'without a lock_timeout' "a migration may still turn the deployment's timeout off" \
    strict 'set lock_timeout = 0; alter table tags add b int'
index='create index on orders (note)'
policy 'lock_timeout = 500ms' 'unused_tables = s1.*'
prints 1 'calls s1.orders unused, but production' 'history overrules the policy' strict "$index"
policy 'lock_timeout = 500ms' 'small_tables = other, s1.orders'
says 'note: s1.orders.*Policy: small_tables' 'a small table may be scanned' strict "$index"
prints 1 'loses 1 row' '... but keeps its data' strict 'delete from orders where id = 1'
policy 'lock_timeout = 500ms' 'long-lock = warning'
says 'warning: s1.orders is locked.*Policy: long-lock = warning' "a rule's severity" strict "$index"
prints 1 'limit: ' "... doesn't lift a limit" strict "$index" --max-lock 1us
printf '%s\r\n' 'unknown to rehearsals' '[rehearse]' 'lock_timout = 1s' >../pagefs.conf
fails 125 'pagefs.conf:3: lock_timout: unknown key' 'a misspelt key' strict select

# ---- causes --------------------------------------------------------------------------------------

policy 'lock_timeout = 500ms'
cascade='alter table base drop a cascade'
prints 1 'Findings.  error: The index lost on s1.base is gone' 'a lost index comes first' \
    strict "$cascade"
is "$(errors)" 2 '... and 40 views are one more error'
says 'Acknowledged: REASON' '... whose two acknowledgements cover them' strict "$(advised) $cascade"

rename="set pagefs.allow = 'breaks-application s1.runs: the old code is stopped';
    alter table runs rename version to revision"
prints 1 'error: [^:]*s1.runs, and so will the new code[^:]*: record "new" has no field' \
    'an acknowledged rename hides no broken trigger' strict "$rename"
ok '... which has its own acknowledgement' strict "$(advised) $rename"
policy 'lock_timeout = 500ms' 'old_code_runs = no'
prints 1 'error: [^:]*s1.runs, and so will the new code' 'nor does the policy hide one' \
    strict 'drop table log; create table log (other int, version int, x int not null)' --hide-values
prints 1 'error: [^:]*s1.tags, and so will the new code[^:]*: permission denied' \
    '... or a lost privilege behind a rename' \
    strict 'revoke insert on tags from web; alter table tags rename to labels'
prints 1 'error: [^:]*s1.orders, and so will the new code[^:]*: no row is stored' \
    '... or a trigger that discards rows' \
    strict "alter table orders rename note to n; create function f() returns trigger
        language plpgsql as 'begin return null; end';
        create trigger f before insert on orders for each row execute function f()"

# ---- failed statements ---------------------------------------------------------------------------

prints 1 'error: A statement failed.*failed-statement order_s.42P01: REASON' \
    'a failed change fails, although the tool exits with 0' strict 'alter table order_s add b int'
ok '... unless it is acknowledged' strict "$(advised) alter table order_s add b int"
prints 1 'error: [^:]*: syntax error' '... which hides no other error' \
    strict "set pagefs.allow = 'failed-statement tags.42701'; alter table tags add name text;
        alter table tags ad b int"
prints 1 'failed-statement coupons' 'so does a change that a failed probe takes along' \
    strict 'begin; select from absent; create table coupons (); commit'
says 'warning: A statement failed' "a tool's probes pass" \
    strict 'select from absent; select aurora_version(); create table alembic_version (v int)'

# ---- time ----------------------------------------------------------------------------------------

stalled='begin; alter table tags add b int; select pg_sleep(1.1); commit'
says 'warning: s1.tags is locked against reads and writes for 1\.' \
    'a stall under a lock is only a warning' strict "$stalled"
prints 1 'limit: 1.0 s' '... unless the user has set a limit' strict "$stalled" --max-lock 1s

# ---- a new project -------------------------------------------------------------------------------

ok "an empty database's first sequence isn't behind" \
    pagefs rehearse --strict -d postgres -- psql -Xqc 'create table t (id serial primary key)'
done_testing
