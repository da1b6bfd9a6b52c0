#!/bin/bash
# tier: full
# A project's own foreign servers and dblink work on all of its branches. A dump's are off.
. "$(dirname "$0")/../../dev_lib.sh"
developer

printf '%s\n' '[role app]' 'password = secret' '[database shop]' 'dump = shop.dump' >pagefs.conf
billing=$(dev up 2>"$T/up.log") || bail "$(<"$T/up.log")"
at "$billing" 'create table invoices as select generate_series(1, 3) id' || bail 'no invoices'
port=$(at "$billing" 'show port')
foreign_table() { # NAME
    echo "create server $1 foreign data wrapper postgres_fdw
            options (host '127.0.0.1', port '$port', dbname 'shop');
        create user mapping for public server $1 options (user 'app', password 'secret');
        create foreign table $1 (id int) server $1 options (table_name 'invoices');"
}
both="select count(*) from invoices, dblink('$billing', 'select 1') r (n int)"

# ---- a script's ----------------------------------------------------------------------------------

repository scripted
printf '%s\n' '[role app]' 'superuser = yes' '[database app]' 'init = schema.sql' >pagefs.conf
echo "create extension postgres_fdw; create extension dblink; $(foreign_table invoices)" >schema.sql
url=$(dev up 2>"$T/up.log") || bail "$(<"$T/up.log")"
outputs "a script's foreign server and dblink work" 3 at "$url" "$both"
outputs '... in a run' 3 dev run -- psql -XAtc "$both"
git switch -qc feature
outputs '... on another branch' 3 at "$url" "$both"
quietly dev reset
outputs '... and after a reset' 3 at "$url" "$both"

# ---- a dump's ------------------------------------------------------------------------------------

"$PGBIN/pg_dump" "$url" >"$T/home/production.sql" || bail 'no dump'
repository dumped
printf '%s\n' '[role app]' 'superuser = yes' '[database app]' 'dump = ../production.sql' \
    >pagefs.conf
url=$(dev up 2>"$T/up.log") || bail "$(<"$T/up.log")"
fails 1 'only with --foreign-servers' "a dump's foreign server is off" \
    at "$url" 'delete from invoices'
fails 1 'only with --foreign-servers' '... and so is its dblink' \
    at "$url" "select dblink_exec('$billing', 'delete from invoices')"
fails 1 'only with --foreign-servers' '... also in a run' dev run -- psql -Xc 'delete from invoices'
at "$url" "$(foreign_table mine)" || bail 'no foreign table'
git switch -qc feature
outputs 'a server that is created beside it works on all branches' 3 \
    at "$url" 'select count(*) from mine'
printf '%s\n' '[settings]' 'pagefs.foreign_servers = on' >>pagefs.conf
quietly dev stop && quietly dev up --untrusted
fails 1 'only with --foreign-servers' "a stranger's branch can't turn the dump's on" \
    at "$url" "$both"
quietly dev up
outputs "the user can" 3 at "$url" "$both"
done_testing
