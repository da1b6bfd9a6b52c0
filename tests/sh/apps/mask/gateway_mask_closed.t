#!/bin/bash
# tier: full
# No masked database is handed out while a decision or a finding is open, and the check covers what
# lies outside the tables.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop fsync=off "app.in_file = 'planted-1-in-the-file'" "app.region = 'eu-west'" \
    "app.switch = on" "restore_command = 'fetch --key planted-2'" <<'SQL'
create type diagnosis as enum ('healthy', 'it''s bad', 'worse');
create table patients (id int primary key, email text, diagnosis diagnosis not null,
    is_pregnant bool, religion varchar(9) not null check (religion in ('sikh', 'jain')),
    is_main bool);
create unique index on patients ((id % 2)) where is_main;
insert into patients select n, 'planted' || n || '@mail.example', 'worse', nullif(n > 1, false),
    'sikh', n <= 2 from generate_series(1, 200) n;

alter table patients add api_token text not null default 'planted-14', add level int default 7;
alter table patients alter api_token drop default;
update patients set api_token = md5(id::text);
create table untouched as select 1 as id;
alter table untouched add level int default 7, add levels int[] default '{7,8}';

create role web;
alter database shop set app.of_database = 'planted-3';
alter role web set app.of_role = 'planted-4';
comment on table patients is 'planted-5';
comment on role web is 'planted-6';
select lo_from_bytea(0, 'planted-7');
create extension postgres_fdw;
create server crm foreign data wrapper postgres_fdw options (application_name 'planted-8');
create foreign table leads (id int) server crm options (table_name 'planted-9');
create user mapping for public server crm options (password 'planted-10');
create foreign data wrapper other options (key 'planted-11');

-- An extension's tables: one that only its view shows, and one that also has rows of its own.
create table vault as select 'planted-12' as secret;
create view secrets as table vault;
create table units (id int, name text);
insert into units values (1, 'metre'), (100, 'planted-13');
grant select on secrets, units to public;
alter extension postgres_fdw add table vault;
alter extension postgres_fdw add view secrets;
alter extension postgres_fdw add table units;
update pg_extension set extconfig = array['units'::regclass], extcondition = '{where id >= 100}'
    where extname = 'postgres_fdw';
create function complain() returns trigger language plpgsql as $$ begin raise 'ran'; end $$;
create trigger complain before delete on vault execute function complain();
alter table vault enable always trigger complain;
SQL
production() { sql "$port" "$1" -d shop; }
gateway_start --volume "$T/shop" && pagefs db draft-mask >"$T/draft" || bail 'no draft'

# ---- decisions -----------------------------------------------------------------------------------

not_ok 'the open decisions stand together' grep DECIDE <(sed '1,/Other rules/d' "$T/draft")
decision() { grep "^$1.*# DECIDE" "$T/draft"; }
says 'Values: "true"\. To mask them: is_pregnant: pick$' '... each with values and its other line' \
    decision 'is_pregnant: keep'
says '"worse"\. To keep them: diagnosis: keep$' 'a personal enum is masked' \
    decision 'diagnosis: pick'
says 'To mask them: is_main: empty$' 'no rule is offered that breaks an index' decision is_main
says '"pla\.\.\."\. To keep them: keep setting app.in_file$' "a setting's value is cut short" \
    decision 'empty setting app.in_file'
says 'accept table public.vault$' "a table that can't be searched" \
    decision 'empty table public.vault'
fails 1 'still marked DECIDE: [0-9]+, ' 'an unedited draft is refused' \
    pagefs db create masked --mask "$T/draft"
fails 1 'admits nobody' '... and there is no URL' pagefs db url masked
fails 1 'is not masked' '... nor a copy' pagefs db create early --from masked

sed 's/^is_pregnant: .*/is_pregnant: pick/; s/^empty \(setting app.region\)/keep \1/' "$T/draft" |
    agree >"$T/rules"
json .warning null 'the answered draft is applied' pagefs db create masked --mask "$T/rules" --json
ci=$(pagefs token create ci --subtree masked)
as_ci() { PAGEFS_TOKEN=$ci pagefs "$@"; }
url=$(as_ci db create job) || bail 'no copy'
outputs 'pick gives each legal value, and keeps NULL' '3|2|2|199' at "$url" 'select
    count(distinct diagnosis), count(distinct is_pregnant), count(distinct religion),
    count(is_pregnant) from patients'

# ---- outside the tables --------------------------------------------------------------------------

# planted URL: the numbers of the planted values that a client finds.
planted() {
    at "$1" "select current_setting('app.in_file'), current_setting('restore_command');
        table pg_db_role_setting; table pg_description; table pg_shdescription;
        select encode(lo_get(oid), 'escape') from pg_largeobject_metadata; table pg_foreign_server;
        table pg_foreign_table; table pg_user_mappings; table pg_foreign_data_wrapper;
        table secrets; table units; table pg_stats;
        select attmissingval from pg_attribute" |
        tr -cs 'a-z0-9-' '\n' | sed -n 's/^planted-\([0-9]*\).*/\1/p' | sort -nu | xargs
}
outputs 'a copy without a mask shows most of them' '1 3 4 5 6 7 8 9 11 12 13 14' \
    planted "$(pagefs db create plain)"
outputs 'one below the mask shows nothing' '' planted "$url"
outputs "... but has what is kept, switches, and an extension's own rows" 'eu-west|on|metre' \
    at "$url" "select current_setting('app.region'), current_setting('app.switch'), name from units"

outputs '... and the defaults that old rows still have' '7|{7,8}' \
    at "$url" 'select level, levels from untouched'

mask() { pagefs db mask masked - <<<"$1"; }
current() { pagefs db url masked; }
keeping=$(sed 's/^empty /keep /' "$T/rules")
fails 1 'accept table public.vault  # could not be searched' "what can't be searched fails" \
    mask "$keeping"
ok '... until it is accepted' mask "$keeping"$'\naccept table public.vault'
outputs 'each of them can be kept' '1 3 4 5 6 7 8 9 11 12 13' planted "$(current)"

# ---- findings ------------------------------------------------------------------------------------

production "create function greet(a int, b int) returns text language sql
        as \$\$ select 'planted7@mail.example' \$\$;
    create view signed as select 'planted-1-in-the-file' as key;
    comment on column patients.id is 'as planted8@mail.example says';
    select lo_from_bytea(0, (repeat(' ', 1048570) || 'planted9@mail.example')::bytea)" >/dev/null
keeping=$(sed 's/^empty \(comments\|large\)/keep \1/' "$T/rules")
fails 1 'accept comments, function public.greet\(integer,integer\), large objects  # has values' \
    'originals in a comment, a function and a large object' mask "$keeping"
like "$err" 'accept view public.signed  # has values of setting app.in_file' '... and a secret'
unlike "$err" planted '... are named without a value'
ok 'the lines of the message accept them' mask "$keeping"$'\n'"$(grep ^accept <<<"$err")"
production 'drop function greet; drop view signed'
if (($(production 'show server_version_num') >= 150000)); then
    production "create publication others for table patients
        where (email <> 'planted7@mail.example') with (publish = insert)" 2>/dev/null
    fails 1 'accept .*publication others' "an original in a publication's filter" mask "$keeping"
    production 'drop publication others'
fi

# ---- a script ------------------------------------------------------------------------------------

script="update patients set email = id || '@example.org';"
fails 0 'emptied, since .*: comments, large objects, server crm' 'a script says what it has lost' \
    mask "$script"
outputs '... and shows nothing either' '' planted "$(current)"
production "alter table patients add passport text, add unused text;
    update patients set passport = 'C01X00T' || id;
    create table outbox as select 'Dear ' || email as body from patients"
fails 1 'pagefs: keep public.outbox.body, public.patients.passport  # new' \
    'new columns with values fail the reset' pagefs db reset masked
like "$err" 'pagefs: accept public.outbox.body  # has values of public.patients.email' \
    '... and so does a copy of masked values'
fails 1 'does not exist' 'the last good state stays in use' \
    as_ci db run -- "$PGBIN/psql" -Xc 'select passport from patients'
unlike "$(as_ci db list 2>&1)" passport "... and its tokens don't see why"
fails 1 'keep public.outbox.body, public.patients.passport' "setting it again isn't enough" \
    mask "$script -- reviewed"
script+=$'\nupdate patients set passport = id;\n-- pagefs: keep patients.passport'
fails 1 'accept public.outbox.body' 'a column that is kept is still searched' \
    mask "$script, outbox.body"
ok 'one that is accepted is not' mask "$script"$'\n-- pagefs: accept *.outbox.body'
ok 'a table that the script empties needs no line' mask "$script"$'\ntruncate outbox'
fails 1 'expected keep, empty or accept' 'a misspelled line' mask "$script"$'\n-- pagefs: kep x'
ok 'the gateway ends' gateway_stop
done_testing
