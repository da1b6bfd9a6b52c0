#!/bin/bash
# tier: full
# postgres: each version
# long: yes
# Following and importing with an ordinary role, as on a managed service.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical'
url=postgresql://app:$secret@127.0.0.1:$port/postgres
sql "$port" 'grant create on schema public to app; create role "Read, er"'
as_app 'create table orders (id serial primary key, n int); create table keyless as select 1 n;
    create table brief (id int primary key); insert into brief values (1);
    alter table orders add constraint positive check (n >= 0);
    grant select on orders to "Read, er"'

fails 1 "fill the source's disk" 'a slot needs a limit' follow --logical "$url"
fails 1 'name a database' 'a wrong database' follow --logical --unbounded-slot "${url}x"
sql "$port" 'create table foreign_owned ()'
fails 1 'permission denied' 'a copy that fails' follow --logical --unbounded-slot "$url"
outputs '... leaves nothing on the source' '' traces
sql "$port" 'drop table foreign_owned'
under_load ok 'it follows' follow --logical --unbounded-slot "$url"
ok '... and a table without a key can still be updated' as_app 'update keyless set n = 2'
ok '... and the password stays secret' keeps_secret

survives_kills
moments_are_exact

as_app 'insert into orders (n) select generate_series(1, 50)' && catches_up
outputs "a copy's sequences are set" 51 \
    pagefs psql --throwaway main -XAtqc 'insert into orders (n) values (0) returning id'

quietly pagefs pg keep-warm main
as_app 'alter table orders drop constraint positive; update orders set n = -1 where id = 1;
    insert into orders (n) values (1)' && catches_up
as_app 'update item set price = 0' && xid=$(last_xid update)
under_load says 'would work.*equal: the schema' '--verify compares a busy source at one position' \
    follow --verify --on "$url"
in_follower 'update orders set n = 0 where id = 2; create index on brief (id)'
prints 1 'differs: index public.brief_id_idx.*differs: public.orders' '... and finds differences' \
    follow --verify
ok '... which --resync repairs' follow --resync
ok '... all of them' equals_source
ok '... and an earlier mistake can still be undone' pagefs undo "$xid" --apply --on "$url"
is "$(sql "$port" 'select sum(price) from item')" 55 '... on production'

# By the time the follower looks, the restored source has written beyond the follower's position.
pg_stop "$prod" && cp -a "$prod" "$T/plain/snapshot" && pg_start "$prod" "$port"
as_app 'insert into brief values (2)' && catches_up && quietly pagefs follow --pause "$m"
pg_stop "$prod" && prod=$T/plain/snapshot && pg_start "$prod" "$port" && archive_all && archive_all
fails 1 'gone back in time.*--resync' 'a source that has gone back in time is noticed' follow
outputs '... and keeps no slot that nobody reads' '' traces
ok '--resync with a URL makes a new cluster' follow --resync "$url"
fails 1 'assigns new ones' '... with other XIDs' pagefs undo "$xid"
json '[.. | .warm? | booleans]' '[true]' '... and is still kept warm' pagefs pg list --json

quietly pagefs follow --pause "$m" && quietly pagefs branch set main --purpose user &&
    quietly pagefs branch restore main --to "${moments[0]}"
fails 1 'was restored.*--resync' "a restored follower doesn't skip changes" follow
fails 1 'only a streaming' 'it is not promoted' pagefs pg promote main
says 'no longer follows' 'unfollow' pagefs unfollow "$m"
outputs '... cleans up the source' '' traces
ok '... and deletes the password' test ! -e "$m.follow"
quietly pagefs umount "$m"

# ---- import --------------------------------------------------------------------------------------

export PAGEFS_VOLUME=$T/nightly
import() { pagefs import --pg-bindir "$PGBIN" "$@" "$T/nightly"; }
sql "$port" 'create role "a TO b"; create role "p(x)"; grant select on orders to "a TO b";
    create policy p on orders to app, "p(x)" using (true)'
grants="select count(*), (select relacl from pg_class where relname = 'orders') from orders"
ok 'a database is imported by its URL' import --logical "$url"
is "$(at main "$grants")" "$(sql "$port" "$grants")" '... with owners and grants'
before=$(now)
sql "$port" 'create role mapped; create foreign data wrapper w;
    create server s foreign data wrapper w; create user mapping for mapped server s'
for format in '-Fc' '-Z1' -Fd -Ft -Fp; do
    as_app 'insert into orders (n) values (1)'
    as_postgres "$PGBIN/pg_dump" -p "$port" "$format" -f "$T/plain/dump$format" postgres
    ok "a dump of pg_dump $format replaces it" import --replace "$T/plain/dump$format"
    is "$(at main "$grants")" "$(sql "$port" "$grants")" '... likewise'
done
is "$(at "main@$before" 'select count(*) from orders')" 51 '... and history stays'
zcat "$T/plain/dump-Z1" | sed -n 1,500p >"$T/short"
fails 1 'cut short' 'half a dump is refused' import --replace "$T/short"
is "$(at main "$grants")" "$(sql "$port" "$grants")" '... and the last import stays'
pg_stop "$prod"
done_testing
