#!/bin/bash
# tier: integration
# Django's, Rails' and Knex's own migration commands, rehearsed through a gateway.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
need /usr/bin/python3 /usr/bin/ruby django-admin rake
tools=$top/tests/sh/apps/rehearse/tools
export NODE_PATH=$PAGEFS_BIN/../../node/node_modules
knex=$NODE_PATH/.bin/knex
migrate=(env "PYTHONPATH=$tools" /usr/bin/python3 -B -m django migrate --settings django_settings)

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<'SQL'
create table orders (id int primary key, total int, note text);
insert into orders select n, n, nullif(n % 2, 0) from generate_series(1, 100) n;
SQL
# Django's next migration drops a column of the content types, which has their own row and ours.
# That table is Django's own, so the loss doesn't fail the rehearsal.
PGPORT=$port PGDATABASE=shop quietly "${migrate[@]}" contenttypes 0001 &&
    sql "$port" "insert into django_content_type values (99, 'a', 'b', 'c')" -d shop ||
    bail 'no Django'
gateway_start --volume "$T/shop" && PAGEFS_TOKEN=$(pagefs token create ci) || bail 'no gateway'
rehearse() { pagefs db rehearse --max-lock 1h -- "$@"; }

says 'warning: Column name of public.django_content_type is dropped, with 2 values' Django \
    rehearse "${migrate[@]}"
says 'is scanned.*SET NOT NULL.*NOT VALID.*Held SHARE UPDATE EXCLUSIVE on public.orders' Rails \
    rehearse rake -C "$tools/rails" db:migrate
if test -x "$knex"; then
    prints 1 'Column note of public.orders is dropped, with 50 values.*is rewritten.* 10 updated' \
        Knex rehearse "$knex" --cwd "$tools/knex" migrate:latest
else
    skip Knex 'needs node and its modules knex and pg'
fi
ok 'the gateway ends' gateway_stop
done_testing
