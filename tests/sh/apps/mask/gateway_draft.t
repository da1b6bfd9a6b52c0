#!/bin/bash
# tier: full
# A draft masks an untidy database, and a mask finds what its rules have left.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<'SQL'
create domain postcode as text check (value ~ '^[A-Z]{2}\d{3}$');
create table people (id int primary key, type text, status text, zone text, contact text unique,
    login text, role text, national_id int not null unique, reach bigint, born_at date not null,
    since date, place postcode, badge varchar(3) unique, card_id int, content text);
insert into people select n, 'Shop::Customer', 'on_hold', 'Europe/Oslo',
    'planted.person' || n || '@mail.example', 'plantedlogin' || n || 'x', 'planted boss ' || n,
    2147480000 + n, (4790000001 + n) * (n % 2), '1977-07-07', date '1960-01-01' + n, 'AB123',
    n, n, '{"a": "planted"}' from generate_series(1, 900) n;
alter table people add card_expiry date default '2091-03-01';
alter table people alter card_expiry drop default;
alter table people add constraint later check (id > 5) not valid;
create table events (person int references people (national_id), payload jsonb);
insert into events select national_id, jsonb_build_object('text', E'To:\n' || upper(contact))
    from people where id = 3;
set session_replication_role = replica;
insert into events values (12345, null);
\set ON_ERROR_STOP 0
create unique index concurrently failed on people (status);
\set ON_ERROR_STOP 1
create table account_migrations as select 'planted' as name;
create materialized view totals as select 1 as total;
create table schema_migrations as select '20240101120000' as version;
select format('create schema %1$I; create table %1$I.plans as select %2$s as id;
    create table %1$I.users as select ''planted'' as nick', 'tenant_' || n, n)
    from generate_series(1, 3) n \gexec
SQL
gateway_start --volume "$T/shop" && pagefs db draft-mask >"$T/marked" || bail 'no draft'
agree <"$T/marked" >"$T/draft"

# ---- the draft -----------------------------------------------------------------------------------

not_ok 'each line says why' grep -vE '^(#|\[|$)|  (#|--) \w' "$T/marked"
outputs 'tenants share a section' '[*.users]' grep users "$T/draft"
seq -f '# %0500.0f' 2200 | cat "$T/draft" - >"$T/large"
fails 0 'masked: invalid indexes that were dropped: failed$' 'it works, also in a large file' \
    pagefs db create masked --mask "$T/large"
url=$out
"$PGBIN/pg_dump" "$url" >"$T/dump" || bail 'no dump'
not_ok 'no personal value is left' \
    grep -iE 'planted|\<4790000...\>|1977-07-07|1960-|2091-03-01' "$T/dump"
outputs 'class names, codes, zones and references stay' \
    'Shop::Customer|on_hold|Europe/Oslo|20240101120000|t|1' at "$url" 'select distinct type,
    status, zone, version, card_id = id, (select count(*) from json_each(content::json))
    from people, schema_migrations'
outputs 'numbers and patterns are scrambled' 't|900' at "$url" "select count(*) filter
    (where national_id - id = 2147480000 or badge = id::text) < 50, count(place) from people"
ok "a constraint that production violates stays" grep -q 'later CHECK.*NOT VALID' "$T/dump"
size="select pg_table_size('people') + pg_relation_size('people_pkey')"
ok 'a table with a foreign key to it has not grown' \
    test "$(at "$url" "$size")" -le $(($(sql "$port" "$size" -d shop) * 11 / 10))

# ---- the check -----------------------------------------------------------------------------------

mask() { pagefs db mask masked <(sed "$1" "$T/draft"); }
fails 1 'accept public.events.payload  # has values of .*accept public.people.login  #' \
    'expressions that leave originals' mask "s/^payload: .*/payload: = payload - 'other'/
    s/^login, role:/login: = 'user' || login || id\nrole:/"
unlike "${err,,}" planted '... are named without a value'
kept="s/^payload: .*/payload: keep/
    s/^contact: .*/contact: keep = case id when 1 then contact end/"
fails 1 'accept public.events.payload  # has values of public.people.contact$' \
    'a column that is kept, and copies a masked one' mask "$kept"
ok '... until it is accepted, as "keep =" does for its own column' mask "$kept
    s/^.\*.users/accept events.payload\n[tenant_3.users]\nnick: = 'own'\n[ten*_*.users/
    s/^nick: .*/nick: = (select id from plans)/"
outputs "a pattern reads its tenant's tables, and yields to a section" '1|2|own' \
    at "$url" 'select * from tenant_1.users a, tenant_2.users b, tenant_3.users c'
fails 1 'accept materialized view public.totals  # a rule has read it' 'a stale view' \
    mask 's/^nick: .*/nick: = (table public.totals)/'
fails 1 'accept public.events.payload  # has values of public.people.contact$' 'a script, too' \
    pagefs db mask masked - <<<'alter table people drop contact'
ok 'the gateway ends' gateway_stop
done_testing
