#!/bin/bash
# tier: full
# A draft keeps a program's identifiers, and marks its guesses for the user's decision.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop fsync=off <<'SQL'
create view n as select i from generate_series(1, 300) i;
create table customers (id int, full_name text, login text, city text, motto text);
insert into customers values (1, 'Nora Jones', 'nora_jones', 'Springfield', 'Onward'),
    (2, 'Super Admin', 'superadmin', 'Springfield', 'Upward');

-- Identifiers, and personal values in the same columns.
create table history_entry (id int, discriminator text);
insert into history_entry select i,
    ('{OrderHistoryEntry, JohnSmith, McDonald, NoraJonesEntry}'::text[])[1 + i % 4] from n;
create table roles (id int, code text unique, permissions text, privileges text[]);
insert into roles values (1, '__admin_role__', 'Authenticated,ReadOrder,SuperAdmin', '{cart:edit}'),
    (2, '__john_doe__', 'ReadOrder,JohnSmith', '{john_doe, read:nora_jones}'),
    (3, 'CustomerMcDonald', 'Asthma,Catholic', null);

-- Small vocabularies and seed data, which may or may not be personal.
create table visits (id int, grade text, seen text, hub text, via text, remark text);
insert into visits select i, case i % 2 when 0 then 'Gold' else 'Not rated' end,
    case i % 2 when 0 then 'JohnSmith' else 'Asthma' end, 'Springfield', 'nora_jones',
    'Remark ' || i from n;
create table seeds (id int, tag text, prose text, args jsonb);
insert into seeds values (1, 'McDonald', 'Ask John Smith', '{"to": "john_doe"}');
create table states (id int primary key, name text);
insert into states values (1, 'In progress');
create table tasks (state int references states);
create table settings (key text, value text);

-- Values that the schema names.
create table jobs (checked text check (checked <> 'c1' or ranged > ''), indexed text, viewed text,
    called text, guarded text, ranged text, unnamed text) partition by range (ranged);
create table low partition of jobs for values from (minvalue) to ('r1');
create table high partition of jobs default;
insert into jobs select 'c' || i, 'i' || i, 'v' || i || '''s', 'f' || i, 'g' || i, 'r' || i,
    'u' || i from n;
create index on jobs (unnamed) where indexed = 'i1';
create view first_job as select from jobs where viewed = 'v1''s';
create function has_job() returns bool language plpgsql as $$
    begin -- it's a comment
    return exists (select from jobs where called = 'f1'); end $$;
create policy own on jobs using (guarded = 'g1');

-- Personal by the name of the column or its table, however often it is repeated.
create table patients (faith text, illness text, disease_type text);
insert into patients select 'catholic', 'asthma', 'Asthma' from n;
create table diagnoses (label text, category text);
insert into diagnoses select 'asthma', 'asthma' from n;

-- Values that look like codes, and so are kept.
create type creed as enum ('quaker');
create table guesses (status text, type text, creed creed, is_ethnic bool, place text,
    town text default 'Oslo', religion text check (religion in ('sikh', 'jain')));
insert into guesses select 'in_remission', 'JaneRoe', 'quaker', true, 'bergen', 'Oslo', 'sikh'
    from n;
alter table guesses add is_done bool, add zone text default 'UTC';
create table users as select true as smokes;

select format('create schema t%1$s; create table t%1$s.labels as select %2$L as label
    where %1$s = 1', i, 'Urgent') from n where i <= 3 \gexec
SQL
gateway_start --volume "$T/shop" && pagefs db draft-mask >"$T/draft" || bail 'no draft'
personal='john|smith|mcdonald|nora|jones|springfield|asthma|catholic'
agree <"$T/draft" >"$T/agreed"
not_ok 'only the marks quote personal values' grep -iE "$personal" "$T/agreed"
says ^postgresql 'the draft applies as proposed' pagefs db create masked --mask "$T/agreed"
url=$out
"$PGBIN/pg_dump" "$url" >"$T/dump" || bail 'no dump'
not_ok 'no personal value is left' grep -iE "$personal" "$T/dump"

# ---- what is kept --------------------------------------------------------------------------------

outputs 'identifiers stay' \
    'OrderHistoryEntry|__admin_role__|Authenticated,ReadOrder,SuperAdmin|{cart:edit}' at "$url" \
    'select discriminator, code, permissions, privileges from history_entry h, roles r
    where (h.id, r.id) = (4, 1)'
for word in OrderHistoryEntry __admin_role__ ReadOrder bergen; do
    ok "$word is listed for a decision" grep -E "^[^#]*$word.*# DECIDE \(kept\)" "$T/draft"
done

# marked TABLE HOW: the columns with that mark, sorted.
marked() {
    sed -n "/^\[[a-z*]*\.$1]/,/^\$/s/: .* DECIDE ($2).*//p" "$T/draft" | tr -s ', ' '\n' |
        sort | paste -sd ' '
}
outputs 'each guess that keeps values is marked' 'creed is_ethnic status town type' \
    marked guesses kept
outputs '... or picks others' religion marked guesses masked
outputs '... and so is each boolean about a person' smokes marked users kept

# ---- what is masked ------------------------------------------------------------------------------

outputs 'small vocabularies are marked' 'grade hub seen via' marked visits masked
outputs '... and seed data' 'args tag' marked seeds masked
outputs '... and look-up tables' name marked states masked
outputs '... and settings' '*' marked settings masked
outputs '... and values that the schema names' 'called checked guarded indexed ranged viewed' \
    marked jobs masked
outputs '... and columns that are kept only in part' 'code permissions privileges' \
    marked roles masked
outputs 'tenants share their marks' label marked labels masked
for table in customers patients diagnoses; do
    outputs "$table are obviously personal, and masked without a question" '' marked "$table" '.*'
done

# ---- decisions -----------------------------------------------------------------------------------

sed 's/^bergen$/Gold, Not rated/' "$T/agreed" >"$T/rules"
sql "$port" "insert into roles values (4, '__new_role__', 'SuperAdmin,ReadOrder')" -d shop
says masked 'the user decides' pagefs db mask masked --json "$T/rules"
outputs '... which has an effect' 'Gold|Not rated|0' at "$url" "select min(grade), max(grade),
    (select count(*) from guesses where place = 'bergen') from visits"
outputs 'a new list of kept words stays, but no new word' 'f|SuperAdmin,ReadOrder' at "$url" \
    "select code = '__new_role__', permissions from roles where id = 4"
ok 'the gateway ends' gateway_stop
done_testing
