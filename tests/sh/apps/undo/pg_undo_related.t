#!/bin/bash
# tier: full
# undo names the work that it leaves alone, and recommends only commands that lose nothing.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

# Related work includes the two seconds before a mistake, so the setup must be older than that.
is_quiet() { test "$(pagefs pg log --since=-2s --json | jq '.transactions | length')" = 0; }
settled() { both "$1" && wait_for 60 is_quiet || bail 'the log has recent commits'; }
commit() { q "begin; select txid_current(); $1; commit" || bail "$1"; }
# related FILTER [OPTION…]: from the JSON of a rehearsal.
related() { pagefs undo "$xid" -n --json "${@:2}" | jq -r ".related | $1"; }
counts='[.tables[] | "\(.when) \(.table[7:]) +\(.inserted)~\(.updated)-\(.deleted) \(.xids)"] | .[]'
offer='To take all their work back, too: '
as_offered() { eval "$(sed -n "s/^$offer//p" <<<"$err" | grep . || echo false)"; }

settled "create table goods (id serial primary key, title text, price int);
    create table links (good int references goods, shelf int, primary key (good, shelf));
    create table words (word text, owner int);
    create table totals (shelf int primary key, worth int); insert into totals values (1, 0);
    insert into goods select i, 'g' || i, 5 from generate_series(101, 140) i;
    insert into links select id, id % 2 from goods; insert into words select title, id from goods"

# ---- before and since ----------------------------------------------------------------------------

xids=$(q '' -c 'begin; select txid_current(); delete from links where good = 103; commit' \
    -c 'begin; select txid_current(); delete from goods where id = 103; commit')
{ read -r links && read -r xid; } <<<"$xids"
q "begin; insert into words values ('rolled back', 103); rollback"
worker=$(commit "savepoint a; delete from words where owner = 103; release a; savepoint b;
    insert into words values ('rolled back', 103); rollback to b; update totals set worth = -5")
both "update words set word = 'other' where owner = 104; update goods set price = 6 where id = 105"
is "$(related "$counts")" "since words +0~0-1 $worker
before links +0~0-1 $links" 'a request has deleted links just before, and a worker words since'
is "$(related '.other_tables[]')" public.totals '... and the worker has also written another table'
is "$(pagefs branch list -H | wc -l)" 1 '... and the search leaves no branch behind'
run pagefs undo "$xid" -n --ignore cleanup:words.owner
like "$err" 'Left alone.*since  public.words: .*before public.links: .*also wrote public.totals' \
    '... which the text says, too'
run undo --ignore cleanup:words.owner
like "$out" "Took transaction $xid back" 'the undo succeeds'
is "$(q 'select count(*) from links where good = 103')" 0 '... and leaves that work alone'
ok '... and the printed command takes that work back, too' as_offered
as_if_spared '... with all its rows' 'select * from goods, totals,
    links full join words on owner = good where id = coalesce(good, owner) order by id'

settled select
mistake 'update goods set price = 0 where id = 110'
both 'update goods set price = 7 where id <> 110'
tells 0 'No other transaction' 'work on other keys is not related, however similar they are' undo -n
worker=$(commit "update words set word = 'free' where owner = 110")
tells 0 "since  public.words: 0 inserted, 1 updated, 0 deleted by $worker" \
    'printed SQL comes with the report' pagefs undo "$xid"
last_lines=$(undo -n 2>&1 | tail -n2)
like "$last_lines" "^$offer.*--with $worker -V [^ ]*.The rehearsal" \
    '... which stands next to the last line'
ok 'before the undo, the command has both transactions' undo --with "$worker"
as_if_spared '... and restores both' 'select * from goods, words where id = owner order by id'

# ---- other keys ----------------------------------------------------------------------------------

settled "create table docs (id uuid primary key, body text) partition by hash (id);
    create table docs_0 partition of docs for values with (modulus 2, remainder 0);
    create table docs_1 partition of docs for values with (modulus 2, remainder 1);
    create table jobs (argument text); create table days (day date primary key, note text);
    insert into docs select md5(i::text)::uuid, 'old' from generate_series(1, 9) i;
    insert into days values ('2020-02-02', 'old')"
mistake "update docs set body = 'wrong'; update days set note = 'wrong'"
worker=$(commit "insert into jobs values (md5('3')::uuid), (md5('other')::uuid)")
q 'truncate totals; insert into totals values (1, 0)'
is "$(related "$counts")" "since jobs +1~0-0 $worker" "a partition's UUID is found in a text"
is "$(related '.gaps[]')" 'public.totals, which was rewritten or truncated
the keys of public.days, which are no integers, UUIDs or texts' "what can't be searched is named"

settled "create table parts (id int primary key, code text unique, state text);
    create table stock (id int primary key, code text references parts (code), n int);
    insert into parts values (1, 'a'), (2, 'b'); insert into stock values (7, 'a'), (8, 'b')"
mistake "update parts set state = 'wrong'" && worker=$(commit 'update stock set n = 0')
is "$(related "$counts")" "since stock +0~2-0 $worker" 'a foreign key names a unique column'
quietly pagefs undo "$worker" --apply --table stock --where 'id = 7'
is "$(related .since)" "$worker" '... and a transaction stays related if only some rows are undone'

# ---- rows that were made again -------------------------------------------------------------------

settled "create table pages (id serial primary key, path text);
    insert into pages (path) select '/' || i from generate_series(1, 9) i"
mistake 'delete from pages where id < 4'
q "insert into pages (path) values ('/1'), ('/2'), ('/new')" && q 'delete from pages where id = 11'
is "$(related '.duplicates[] | "\(.table).\(.column) \(.rows) \(.key)"')" \
    'public.pages.path 1 id=10' 'a later row equals a restored one'
tells 0 'Duplicate: public.pages.path .* id=10' '... which the text says, too' undo

# Each good is on one shelf so far, but the primary key allows more.
mistake 'delete from links where shelf = 1' && both 'insert into links values (101, 7)'
ok "a column that has differed only by chance doesn't stop the undo" undo
as_if_spared '... and no good row is dropped' 'select * from links order by 1, 2'

# ---- recommendations -----------------------------------------------------------------------------

settled "create table lists (id int primary key, members text, saved timestamptz);
    insert into lists select i, repeat('name,', 40) || 'ann', now() - interval '1 day'
        from generate_series(1, 3) i"
mistake "update lists set members = replace(members, 'ann', 'eve')"
q "update lists set members = members || ',bob' where id = 2"
fails 1 'No command is safe.*restores everything else, and lists the rest.*pagefs pg recover' \
    'keep would leave the mistake in a list that was extended' undo
values=$(grep -A3 '^Written again' <<<"$err")
like "$values" "id=2.*old +[.]{3}'.*ann'.*wrong +[.]{3}'.*eve'.*now +[.]{3}'.*eve,bob'" \
    '... so it shows where the three values differ'
ok '... within 100 columns' test "$(wc -L <<<"$values")" -le 100
recover=$(grep '^    pagefs pg recover' <<<"$err")
ok '... one way on restores everything else' as_chosen 'restores everything'
is "$(q "select string_agg(right(members, 3), ' ' order by id) from lists")" 'ann bob ann' \
    '... and leaves that row'
is "$(q "select right(data->>'members', 3) from undo_$xid")" ann '... whose old value is listed'
ok '... and the other gets the old rows' eval "$recover"
is "$(q "select count(*) from before_$xid where members like '%ann'")" 3 "... beside today's"

mistake "update lists set members = 'wrong'" && q 'update lists set members = members'
fails 1 'Recommended:.*keep' 'keep loses nothing if the rows were only saved again' undo
ok '... and works' as_advised

mistake "update lists set saved = now() + interval '1 hour'"
q "update lists set saved = saved + interval '1 hour' where id = 1"
fails 1 'No command is safe' '... but a later time may be computed from the wrong one' undo

q "update lists set members = 'good'"
mistake "update lists set members = ''" && q "delete from lists where members = '' and id = 3"
fails 1 'No command is safe' 'a job may have deleted a row because it was damaged' undo
run as_chosen 'restores everything'
is "$(q "select data->>'id', data->>'members' from undo_$xid")" '3|good' '... so that row is listed'

# ---- the promise ---------------------------------------------------------------------------------

promise="Undo puts back exactly the values that these transactions changed. It refuses if those \
rows were written since, or if a constraint would break. It doesn't repair what the application \
derived from them."
has_promise() { tr -d '*>' | tr -s ' \n' ' ' | grep -qF "$promise"; }
ok '--help has the promise' has_promise < <(pagefs undo --help)
for file in README.md docs/guides/deleted.md; do
    ok "... and so has $file" has_promise <"$top/$file"
done
pg_stop "$m/pg" immediate

# ---- just after an import ------------------------------------------------------------------------

# On a fast machine, the two seconds reach back to when the import was still making the cluster.
export PAGEFS_VOLUME=$T/new
mkvol "$T/new" && mount_vol "$T/new" "$T/new.mount" || bail 'no mount'
pagefs import "$top/examples/shop.sql" "$T/new.mount" >"$T/import.log" 2>&1 &&
    echo 'local all all trust' >"$T/new.mount/branches/main/data/pg_hba.conf" &&
    run pagefs pg start main --port "$port" --set "unix_socket_directories=$PGSOCKETS" --json &&
    adopt "$(jq .pid <<<"$out")" || bail 'no import'
xid=$(commit "update customers set name = '' where id = 7")
worker=$(commit 'delete from orders where customer = 7')
tells 0 "since  public.orders: .* 200 deleted by $worker" 'later work is found' undo -n
run pagefs pg recover "main@before-xid:$worker" --table orders --as earlier
like "$err" 'no defaults.*see no rows' 'a recovered table comes with what it lacks'
ok '... and the command that opens it' q "$(grep -o 'ALTER TABLE.*' <<<"$err")"
is "$(q "select relrowsecurity from pg_class where relname = 'earlier'")" f '... which works'
quietly pagefs pg stop main
done_testing
