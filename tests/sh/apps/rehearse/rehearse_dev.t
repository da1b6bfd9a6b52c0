#!/bin/bash
# tier: full
# pagefs rehearse in a project, as an ordinary user.
. "$(dirname "$0")/../../dev_lib.sh"
developer
quietly dev init --superuser shop.dump || bail 'no project'
before=$(dev list --json | jq -c '[.databases[].name]')

prints 1 "orders is truncated, with 3 rows.*reads and writes aren't known" \
    'a loss exceeds its limit' \
    me pagefs rehearse --max-destroyed 2 --max-lock 1h -- "$PGBIN/psql" -Xc 'truncate orders'
prints 1 "isn't safe.*application breaks on public.orders" 'it is compared with its start' \
    me pagefs rehearse --strict -- "$PGBIN/psql" -Xc \
        'set lock_timeout = 500; alter table orders rename to o'
is "$(dev list --json | jq -c '[.databases[].name]')" "$before" 'the copies are gone'
outputs '... and the database has its rows' 3 dev psql -XAtc "$count"

printf '%s\n' '[rehearse]' 'lock_timeout = 500ms' 'old_code_runs = no' >pagefs.conf
says 'Policy: old_code_runs = no' "the project's policy applies" \
    me pagefs rehearse --strict -- "$PGBIN/psql" -Xc 'alter table orders rename to o'
rm pagefs.conf

quietly dev psql -Xc 'create extension postgres_fdw;
    create server billing foreign data wrapper postgres_fdw' ||
    bail 'no foreign server'
fails 125 'real foreign server billing.*add --foreign-servers' 'a foreign server is kept safe' \
    me pagefs rehearse -- "$PGBIN/psql" -Xc select
ok '... unless the user allows it' \
    quietly me pagefs rehearse --foreign-servers -- "$PGBIN/psql" -Xc select
prints 0 "writes weren't tried" '... and even then, pagefs fires no trigger of its own accord' \
    me pagefs rehearse --foreign-servers --strict --max-lock 1h -- \
    "$PGBIN/psql" -Xv ON_ERROR_STOP=1 -c "
        set lock_timeout = 500;
        create function f() returns trigger language plpgsql as 'begin raise ''fired''; end';
        create trigger g before insert or update or delete on orders execute function f()"
done_testing
