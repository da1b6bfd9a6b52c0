#!/bin/bash
# A draft and a mask for many tables, by patterns and with a section for each.
#
#     TENANTS=1000, with ten tables each, of which one has rows
. "$(dirname "$0")/../sh/lib.sh"
. "$(dirname "$0")/../sh/gateway_lib.sh"
. "$(dirname "$0")/../sh/gateway_db_lib.sh"

n=${TENANTS:-1000}
mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop fsync=off <<SQL
select format('create schema s%s', s) from generate_series(1, $n) s \\gexec
select format('create table s%s.t%s as select 1 as id, %L::varchar(99) as email where %2\$s = 0',
    s, t, 'planted' || s || '@mail.example')
    from generate_series(1, $n) s, generate_series(0, 9) t \\gexec
SQL
SECONDS=0
gateway_start --volume "$T/shop" && pagefs db draft-mask | agree >"$T/patterns" || bail 'no draft'
outputs "the draft has ten sections ($SECONDS s)" 10 grep -c '^\[' "$T/patterns"
for s in $(seq "$n"); do sed "s/^\[\*/[s$s/" "$T/patterns"; done >"$T/sections"
for rules in patterns sections; do
    SECONDS=0
    url=$(pagefs db create "$rules" --mask "$T/$rules")
    says '@example.org$' "$rules: $(wc -c <"$T/$rules") bytes, $SECONDS s" \
        at "$url" "select email from s$n.t0"
done
ok 'the gateway ends' gateway_stop
done_testing
