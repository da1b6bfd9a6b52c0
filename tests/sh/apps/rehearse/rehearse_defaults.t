#!/bin/bash
# tier: full
# A rehearsal without options: it passes no destroyed data and no failed statement, and its report
# has production's values only on a terminal.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
need script
export PATH=$PGBIN:$PATH PAGEFS_VOLUME=$m

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop autovacuum=off <<'SQL'
create table orders (id int primary key, total numeric, mail text);
insert into orders select n, n, 'secret' from generate_series(1, 100) n;
create extension postgres_fdw; -- root's copy is cut off from the network, so this is no obstacle
create server crm foreign data wrapper postgres_fdw;
SQL
mkdir "$T/project" && cd "$T/project" || exit
rehearse() { # SQL [OPTION…]
    echo "$1" >migration.sql && pagefs rehearse --max-lock 1h "${@:2}" -- psql -Xqf migration.sql
}

# ---- the verdict ---------------------------------------------------------------------------------

prints 0 'warning: public.orders is locked without' 'a hazard about locks is only a warning' \
    rehearse 'alter table orders add note text'
for migration in 'delete from orders;' 'alter table orders drop total;' \
    'update orders set total = 0;' 'alter table order_s add coupon int;'; do
    prints 1 "^The migration isn't safe" "$migration doesn't pass" rehearse "$migration"
    allow=$(sed -n 's/.*If it is meant: //p' <<<"$out")
    prints 0 'Acknowledged: REASON' '... until it is acknowledged' rehearse "$allow $migration"
done
prints 0 'warning: public.orders loses 2 rows' '--max-destroyed allows a loss' \
    rehearse 'delete from orders where id < 3' --max-destroyed 2

# With their values hidden, the second statement looks like a retry of the first.
canceled="set statement_timeout = 200; insert into orders select 101 from pg_sleep(60);
    insert into orders select 102 from pg_sleep(0);"
prints 1 'error: A statement failed' "hiding values doesn't change the verdict" rehearse "$canceled"

# ---- values --------------------------------------------------------------------------------------

quoting="select mail::int from orders where mail <> 'private'"
for format in '' --markdown --json; do
    prints 2 22P02 "a report in a pipe${format:+, with $format}" rehearse "$quoting" $format
    unlike "$out" 'secret|private' '... has no values'
done
prints 2 'secret.*private' '--show-values shows them' rehearse "$quoting" --show-values
on_terminal() { script -qec "pagefs rehearse $* -- psql -Xqf migration.sql 2>/dev/null" /dev/null; }
prints 2 'secret.*private' '... and so does a terminal' on_terminal
prints 2 22P02 '... unless --hide-values is given' on_terminal --hide-values
unlike "$out" 'secret|private' '... which hides them'
done_testing
