#!/bin/bash
# tier: full
# A draft keeps what the rows have in common: copies in lower case, times, JSON in texts.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<'SQL'
create view n as select i, 'Planted' || i as word from generate_series(1, 30) i;
create table users (name text, lower_name text unique, topics text, mail_options text, tokens text,
    label text, closed_unix int8, password_changed_unix int, birth_unix int, reach int8,
    created_by_phone int8);
insert into users select word, lower(word), list, list, list, to_json(word), t, t, t, t, t
    from n, lateral (select case i when 1 then '["planted"]' else 'null' end, 1790000000 + i)
    v (list, t);
insert into users (name) values (''), ('');
create table checked ("A#b" text not null, b text not null check (b = lower("A#b")));
create table narrow (a text, b varchar(9));
create table parted (a text, b text, i int default 0) partition by range (i);
create table part partition of parted default;
create table keyed (a text, b text primary key);
select format('insert into %I select word, lower(word) from n', t)
    from unnest('{checked, narrow, parted, keyed}'::text[]) t \gexec
create table child (parent text references keyed);
insert into child select b from keyed;
drop view n;
SQL
gateway_start --volume "$T/shop" && pagefs db draft-mask | agree >"$T/draft" || bail 'no draft'
echo 'accept users.closed_unix, users.password_changed_unix' >>"$T/draft" # they equal the births
url=$(pagefs db create masked --mask "$T/draft") || bail 'no mask'
"$PGBIN/pg_dump" "$url" >"$T/dump" || bail 'no dump'
not_ok 'no personal value is left' grep -i planted "$T/dump"

for column in topics mail_options tokens label; do
    outputs "$column stays JSON" 30 at "$url" "select count($column::jsonb) from users"
done
outputs 'times stay, but neither births nor other numbers in their range' '465|465|0|0' at "$url" \
    'select sum(closed_unix % 100), sum(password_changed_unix % 100), count(birth_unix),
    count(coalesce(reach, created_by_phone)) from users'

agreeing() { at "$url" "select count(*) from $1 t (a, b) where b = lower(a)"; }
for table in users checked narrow parted keyed; do
    outputs "the copy in $table stays lower() of its original" 30 agreeing "$table"
done
mask() { pagefs db mask masked <(sed "$1" "$T/draft"); }
ok 'the original gets another rule' mask 's/^name: .*/name: name/'
outputs '... and the copy follows' 30 agreeing users
fails 1 'line [0-9]+: for lower\(\), public.users.lower_name' 'a column that is missing' \
    mask 's/lower(name)/lower(nome)/'
ok 'the gateway ends' gateway_stop
done_testing
