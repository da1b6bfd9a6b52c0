#!/bin/bash
# tier: quick
# sanitizers: address
# A gateway gives out a database with its personal data masked.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<'SQL'
create table people (id int primary key, email text unique);
insert into people select n, 'private' || n || '@mail.example' from generate_series(1, 100) n;
SQL
emails="select count(distinct email), count(*) filter (where email ~ 'private') from people"

gateway_start --volume "$T/shop" && pagefs db draft-mask | agree >"$T/rules" || bail 'no draft'
says '^postgresql://' 'the drafted mask is applied' pagefs db create masked --mask "$T/rules"
outputs '... and replaces each address' '100|0' at "$out" "$emails"
outputs 'production keeps them' '100|100' sql "$port" "$emails" -d shop
done_testing
