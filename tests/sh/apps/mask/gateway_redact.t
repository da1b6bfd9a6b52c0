#!/bin/bash
# tier: full
# A draft keeps vocabulary, applies to awkward columns, and reaches into JSON and arrays.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop fsync=off <<'SQL'
create table users (login text, password text, city text);
insert into users select 'plantedbob', 'admin', 'plantedtown' from generate_series(1, 120);
create index on users (lower(login), lower(city));
create table config (theme text default 'blue-theme', wait text, next_table text, formula text);
insert into config values (default, '90d', 'pages', '{12}>{$PLANTED} and abs({7})<5m'),
    ('planted-theme', 'planted', 'planted', '{$PLANTED}');
create table pages (id int, markup text, via text, title text);
insert into pages select n, case n when 1 then 'plantedrare' else 'wikitext' end, 'plantedbob',
    'Planted ' || n from generate_series(1, 120) n;

create table orders (id int, doc jsonb, raw json, tags varchar(8)[], copies text[], items int[]);
insert into orders select n, jsonb_build_object('kind', 'click', 'paid', true, 'shop_id', 1234,
    'total', 4790000001, 'pin', 'admin', 'day', '1977-07-07', 'planted' || n, null,
    'to', jsonb_build_array(jsonb_build_object('mail', 'planted@mail.example', 'note', 'kept'||n))),
    '["planted\u0000"]', '{urgent, Planted, NULL}', '{planted@mail.example}', '{7, 4321}'
    from generate_series(1, 120) n;

create table "a ""b]
c" ("x: y, #z" text, "one
two\" text, t text, "*" text, "%s" text[], value varchar(1), "e.mail" varchar(7));
insert into "a ""b]
c" values ('planted', E'---\nplanted', 'planted', 'planted', '{planted}', 'p', 'planted');
create table parents (value text primary key, email text unique, host inet not null unique,
    born date unique, mobile varchar(2) unique, note text,
    loud varchar(9) generated always as (upper(note)) stored);
insert into parents select 'planted' || n, 'planted@' || n || '.io', inet '10.9.8.0' + n,
    date '1977-07-07' + n, chr(97 + n / 26) || chr(97 + n % 26), 'planted'
    from generate_series(0, 99) n;
create table children (other varchar(9) references parents, host inet references parents (host),
    address varchar(16) references parents (email));
insert into children select value, host, email from parents;
create table accounts (email text primary key);
insert into accounts select 'planted' || n || '@mail.example' from generate_series(1, 30) n;
create table posts as select email as made_by from accounts union all select 'system';
create table places (id int primary key, spot point not null);
create table visits (place int references places);
insert into places values (1, '(1,1)');
insert into visits values (1);
SQL
gateway_start --volume "$T/shop" && pagefs db draft-mask >"$T/marked" || bail 'no draft'
agree <"$T/marked" >"$T/draft"
not_ok 'the answered draft quotes no personal value' grep -i planted "$T/draft"
url=$(pagefs db create masked --mask "$T/draft") && "$PGBIN/pg_dump" "$url" >"$T/dump" ||
    bail "the draft doesn't apply: $(<"$T/draft")"
not_ok 'no personal value is left' \
    grep -iE 'planted|admin|kept[0-9]|4790000001|10\.9\.8\.|1977-07-07' "$T/dump"
gives() { outputs "$1" "$2" at "$url" "$3"; }

# ---- vocabulary ----------------------------------------------------------------------------------

gives 'a default, a duration and the name of a table stay' 1 \
    "select count(*) from config where (theme, wait, next_table) = ('blue-theme', '90d', 'pages')"
gives '... and a word that many rows share' 119 \
    "select count(*) from pages where markup = 'wikitext'"
gives 'a formula keeps its form and its variable' 1 "select count(*) from config a, config b
    where a.formula = '{12}>' || b.formula || ' and abs({7})<5m'"
gives 'a login is the same everywhere' t 'select distinct via = login from pages, users'
gives 'titles begin with no small letter' 0 "select count(*) from pages where title ~ '^[a-z]'"

# ---- any schema ----------------------------------------------------------------------------------

gives 'keys stay unique, and referred to' '100|100' 'select count(*), count(distinct (born, mobile))
    from parents p join children c on (other, address, c.host) = (value, email, p.host)'
gives '... also without a foreign key' 30 \
    'select count(*) from posts join accounts on email = made_by'
outputs 'only what no rule fits is emptied, and the draft says so' 2 \
    grep -c '^\*: empty.*NO RULE FITS' "$T/marked"

# ---- documents -----------------------------------------------------------------------------------

gives 'a document keeps its form' 'click|true|1234|t|t|t' "select doc ->> 'kind', doc -> 'paid',
    doc -> 'shop_id', (doc -> 'total')::int8 > 0, isfinite((doc ->> 'day')::date),
    doc #>> '{to, 0, mail}' = copies[1] from orders where id = 1"
gives '... and so does an array' 'urgent|3|{7,4321}' \
    'select tags[1], cardinality(tags), items from orders where id = 1'

mask() { pagefs db mask masked <(sed "$1" "$T/draft"); }
ok 'rules for paths' mask '/^.public.orders/a doc.to.note: keep\ndoc.kind, doc.day: empty'
gives '... act on their parts' 'kept1|null|t' "select doc #>> '{to, 0, note}', doc -> 'kind',
    doc #>> '{to, 0, mail}' like '%@example.org' from orders where id = 1"
in_part='s/^doc, raw: redact/doc: keep\ndoc.pin: hash\nraw: empty/'
fails 1 'accept public.orders.doc ' 'what is kept in part is searched' mask "$in_part"
quietly mask "$in_part; \$a accept orders.doc"
gives '... and masked there' 'f|click' \
    "select doc ->> 'pin' = 'admin', doc ->> 'kind' from orders where id = 1"
fails 1 'a path needs a column of type json' 'a path in text is refused' \
    mask '/^.public.pages/a title.first: hash'
ok 'the gateway ends' gateway_stop
done_testing
