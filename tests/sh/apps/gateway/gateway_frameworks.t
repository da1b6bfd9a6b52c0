#!/bin/bash
# tier: integration
# Django, ActiveRecord and knex run under `db run`, below a mask, with the environment unchanged.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
need /usr/bin/python3 /usr/bin/ruby django-admin
clients=$top/tests/sh/apps/gateway/clients PATH=$PGBIN:$PATH
export NODE_PATH=$PAGEFS_BIN/../../node/node_modules

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<'SQL'
create extension pgrowlocks;
create role app createdb;
alter database shop owner to app;
set role app;
create table people (id int primary key, mail text);
insert into people values (1, 'secret');
SQL
forum=(env "PYTHONPATH=$top/tests/sh/apps/undo" /usr/bin/python3 -B "$clients/django_forum.py")
sql "$port" 'create database forum' &&
    PGPORT=$port PGDATABASE=forum quietly "${forum[@]}" plant || bail 'no forum'
gateway_start --volume "$T/shop" || bail 'no gateway'

url=$(pagefs db draft-mask -d forum | agree | pagefs db create forum -d forum --mask -) &&
    "$PGBIN/pg_dump" "$url" >"$T/dump" || bail 'no masked forum'
not_ok "the draft for a Django project leaves no planted value" grep -i planted "$T/dump"
says 'it works' '... and the project runs on it' pagefs db run --from forum -- "${forum[@]}" use

pagefs db draft-mask -d shop | agree >"$T/rules" &&
    quietly pagefs db create masked -d shop --mask "$T/rules" &&
    PAGEFS_TOKEN=$(pagefs token create ci --subtree masked) || bail 'no masked database'
job() { pagefs db run "$@" 2>&1; }

echo '[{"model": "auth.group", "fields": {"name": "staff"}}]' >"$T/groups.json"
says 'Ran 1 test' Django \
    job --role app /usr/bin/python3 -B "$clients/django_app.py" "$T/groups.json"

if pg_since 15; then
    echo 'first: {id: 1, person_id: 7}' >"$T/orders.yml"
    echo 'ann: {id: 7, mail: from a fixture}' >"$T/people.yml"
    says 'from a fixture$' ActiveRecord job /usr/bin/ruby "$clients/active_record.rb" "$T"
else
    skip ActiveRecord 'its fixtures need Postgres 15'
fi

if node -e 'require.resolve("knex")' 2>/dev/null; then
    knex=(--role app -- node --no-warnings "$clients/knex.js")
    says '@example.org new' knex job "${knex[@]}"
    PAGEFS_CA=$(<"$PAGEFS_CA")
    NODE_EXTRA_CA_CERTS=/dev/null says '@example.org new' '... with PAGEFS_CA as text' \
        job "${knex[@]}"
    says '@example.org new' '... and by sh and curl' \
        "$top/tools/web/static/pagefs-db.sh" run "${knex[@]}"
else
    skip knex 'needs node and its modules knex and pg'
fi
ok 'the gateway ends' gateway_stop
done_testing
