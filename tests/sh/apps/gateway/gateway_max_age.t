#!/bin/bash
# tier: full
# Copies share a recovery, and still get no data that is too old, or that isn't their source's.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<<'create table t as select 1 n'
gateway_start --volume "shop=$m" --max-servers 1 || bail 'no gateway'
admin=$PAGEFS_TOKEN
PAGEFS_TOKEN=$(pagefs token create ci --volume shop --subtree main) || bail 'no token'
copy() { at "$(pagefs db create "$@")" 'table t'; }
set_to() { sql "$port" "update t set n = $1" -d shop; }
templates() { test "$(branches | grep -o pagefs-temp | wc -l)" = "$1"; }

began=$SECONDS
is "$(copy a --max-age 1h)" 1 'a confined token, and a place for one server'
made=$SECONDS
set_to 2
rm -r "$m/branches/$(field a parent)/data/base"
is "$(copy b --max-age 1h)" 1 'what is written to the shared state reaches no copy'

# Ask for an age of which the state has more than half.
sleep $((made - began + 6))
quietly copy c --max-age "$((2 * (SECONDS - made - 1)))s"
is_renewed() { quietly pagefs db delete d && test "$(copy d --max-age 1h)" = 2; }
ok 'an aging state is renewed in the background' wait_for 60 is_renewed
for name in a b c; do quietly pagefs db delete $name; done
ok '... and the old one goes with its last copy' wait_for 60 templates 1
quietly copy e --from d --max-age 1h
is "$(field e parent)" d 'a database is copied directly'

checkpoint() { sql "$port" 'select checkpoint_lsn from pg_control_checkpoint()'; }
before=$(checkpoint)
fails 1 'whole volume' 'a confined token forces no checkpoint' pagefs db create f --checkpoint
PAGEFS_TOKEN=$admin
is "$(copy f --checkpoint)" 2 '... but an administrator does'
ok '... on the source' test "$(checkpoint)" != "$before"

set_to 3 && pg_stop "$data" && moment=$(now)
quietly pagefs -V "$m" branch restore main --to "main@$moment"
is "$(copy g --max-age 1h)" 3 'a restore of the source outdates the shared state'
gateway_stop
done_testing
