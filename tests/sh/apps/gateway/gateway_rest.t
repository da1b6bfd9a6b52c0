#!/bin/bash
# tier: full
# A gateway's database makes a checkpoint when it comes to rest; production and a copy that is still
# being recovered don't.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && PAGEFS_FAILPOINT=redo-drain:1:fail mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop checkpoint_timeout=1h <<<'create table t (i int)'
gateway_start --volume "shop=$m" || bail 'no gateway'

redo() {
    "$PGBIN/pg_controldata" "$m/branches/$1/data" |
        sed -n "s/^Latest checkpoint's REDO location: *//p"
}
has_passed() { test "$(sql "$port" "select '$(redo "$1")'::pg_lsn >= '$2'")" = t; }
fill='insert into t select generate_series(1, 100000)'
# rests NAME URL: write, and wait for a checkpoint after that.
rests() {
    at "$2" "$fill" && wait_for 60 has_passed "$1" "$(at "$2" 'select pg_current_wal_lsn()')"
}

parent=$(pagefs db create parent)
of_production=$(redo main)
sql "$port" 'insert into t select generate_series(1, 500000)' -d shop
if has_lazy_redo; then
    lazy=$(pagefs db create lazy) && at "$lazy" "$fill"
fi

ok 'a database makes a checkpoint at rest' rests parent "$parent"
ok '... and again after more work' rests parent "$parent"
outputs 'its copy has all rows' 200000 at "$(pagefs db create child --from parent)" \
    'select count(*) from t'
is "$(redo main)" "$of_production" 'production has made none meanwhile'
if has_lazy_redo; then
    json '.lazy_redo | length' 1 'nor has a copy with pending pages' pagefs status -j "$m"
fi
gateway_stop
pg_stop "$data"
done_testing
