#!/bin/bash
# tier: full
# postgres: each version
# Masks fail closed: rules must cover each column, and a script must have an effect.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<'SQL'
create extension citext;
create extension pgrowlocks;
create domain required as jsonb not null;
create table people (id int generated always as identity primary key, email citext unique,
    name varchar(30) unique deferrable, phone text unique, born date, details required,
    status text check (status in ('new', 'old')), "Odd: a,b" text,
    loud text generated always as (upper(name)) stored);
insert into people (email, name, phone, born, details, status, "Odd: a,b")
    select 'Secret' || n, 'secret ' || n, to_char(n, 'FM"+"0"-"00'), '1980-05-06', '"secret"',
    'new', 'secret' from generate_series(0, 999) n;
create table orders (id int, buyer citext references people (email) on delete cascade)
    partition by hash (buyer);
create table even partition of orders for values with (modulus 2, remainder 0);
create table odd partition of orders for values with (modulus 2, remainder 1);
insert into orders select id, upper(email) from people;
create table audit (line text);
create table old_audit () inherits (audit);
insert into audit values ('secret');
insert into old_audit values ('secret');
create function audit() returns trigger language plpgsql
    as 'begin insert into audit values (old::text); return null; end';
create trigger audit after update or delete on people for each row execute function audit();
alter table people enable always trigger audit, enable row level security,
    force row level security;
create materialized view everybody as select name from people;
create materialized view lines as select * from only audit;
select lo_from_bytea(0, 'secret');
\c template1
create extension pg_freespacemap;
SQL
gateway_start --volume "$T/shop" || bail 'no gateway'

# ---- rules ---------------------------------------------------------------------------------------

pagefs db draft-mask | sed 's/  # .*//' >"$T/draft"
like "$(<"$T/draft")" $'\nstatus: keep\n.*\\[public.orders]\nid: keep\nbuyer: email\n' 'a draft'
is "$(branches)" main '... leaves nothing'
sed "s/^born: empty/born: = date_trunc('year', born) -- enough/
    /^.public.audit/{n;s/.*/*: empty/}" "$T/draft" >"$T/rules"
url=$(pagefs db create masked --mask "$T/rules" 2>"$T/said") || bail "$(<"$T/said")"
like "$(<"$T/said")" 'lost all their rows: public.lines$' 'a view that comes out empty is named'
outputs 'row security is as it was, and has hidden nothing from a view' '0|1000' \
    at "$url" 'select (select count(*) from people), count(*) from everybody'
people() { at "$url" "alter table people no force row level security; $1"; }
outputs 'unique values stay unique, and equal ones equal' '1000|1000|1000|1980-01-01|t' people "
    select count(distinct email), count(distinct name), count(distinct phone), max(born),
    count(*) filter (where phone ~ '^\+\d-\d\d$' and right(phone, 2)::int <> (p.id - 1) % 100) > 900
    from people p join orders o on (o.id, buyer) = (p.id, email)"
"$PGBIN/pg_dump" "$url" >"$T/dump"
is "$(grep -ci 'secret\|lowrite' "$T/dump") $(grep -c 'ENABLE ALWAYS' "$T/dump")" '0 1' \
    'no value is left, and triggers are as they were'
at "$url" 'create database test'
outputs "a test database has production's extensions" origin at "${url/\/shop\?//test?}" "
    comment on extension pgrowlocks is ''; comment on extension pg_freespacemap is '';
    show session_replication_role"
first=$(people 'select email from people where id = 1')

# refused REGEX SED-SCRIPT
refused() { fails 1 "$1" "refused: $2" pagefs db mask masked <(sed "$2" "$T/rules"); }
refused 'line [0-9]+: expected COLUMN' 's/: phone/: fone/'
refused "doesn't fit public.orders.id" 's/^id: keep/id: email/'
refused "can't mask public.odd," '1a [odd]\n*: empty'
refused "can't mask public.people.loud" 's/^name: name/name, loud: name/'
refused 'foreign key orders_buyer_fkey' 's/^buyer: email/buyer: keep/'
refused 'table public.people: .*people_name_key' "s/^name: name/name: = 'same'/"
reads_people='s/^buyer: email/buyer: = (select email from people p where p.id = orders.id)/'
read_both() { echo "$reads_people; s/^name: name/name: = id || (select max($1) from even e)/"; }
for masked in buyer e::text; do
    refused 'public.orders, public.people read each other' "$(read_both $masked)"
done
ok 'a rule reads a later table, which reads a kept column in turn' \
    pagefs db mask masked <(sed "$(read_both id::text)" "$T/rules")
outputs '... after it is masked' 1000 \
    at "$url" "select count(*) from orders where buyer !~* 'secret'"

sql "$port" "alter table people add iban text default 'secret'; create table cards (n int)" -d shop
fails 1 'earlier data.*no rule for public.people.iban, public.cards.n\.' \
    'a column without a rule stops the refresh' pagefs db reset masked
like "$(field masked error) $(branches)" 'iban.* main masked$' '... which the list shows'
printf '%s\n' '[people]' 'iban: hash' '[cards]' 'n: keep' >>"$T/rules"
ok '... until it has one' pagefs db mask masked "$T/rules"
is "$(people "select email from people where id = 1 and iban <> 'secret'") $(field masked error)" \
    "$first null" 'a value has the same replacement after a refresh'

# ---- scripts -------------------------------------------------------------------------------------

fails 1 'changed nothing' 'a script without effect is no mask' pagefs db mask masked - \
    <<<'begin; delete from audit; rollback; update people set name = null where id < 0'
fails 1 'accept public.audit.line, public.lines.line' 'what its trigger has copied is found' \
    pagefs db mask masked <(echo 'update people set name = null')

# ---- an extension's rows, which no mask covers ---------------------------------------------------

sql "$port" "create role web; create table jobs as select 'secret';
    grant select on jobs to public; alter table jobs enable row level security;
    alter extension pgrowlocks add table jobs" -d shop
echo 'accept table public.jobs' >>"$T/rules"
like "$(pagefs db mask masked "$T/rules" 2>&1)" 'may have hidden rows: public.everybody' \
    "if an extension has policies, these aren't bypassed"
quietly pagefs db url masked --role web
outputs '... nor with --role; and rules still reach all rows' 1000 \
    people "table jobs; select count(*) from people where email !~ 'secret'"
fails 0 "no volume 'shopp'" 'a token for a misspelled volume' pagefs token create typo -V shopp
outputs '... and for the right one' '' bash -c 'pagefs token create right -V shop 2>&1 >/dev/null'
ok 'the gateway ends' gateway_stop
done_testing
