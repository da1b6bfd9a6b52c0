#!/bin/bash
# tier: full
# before: tests/released/build.sh 4582538
# The volume knows which branches are masked databases, and lets only a gateway replace them.
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../gateway_lib.sh"
. "$(dirname "$0")/../gateway_db_lib.sh"

old=$("$top/tests/released/build.sh" 4582538) || old=$PAGEFS_BIN
branch() { pagefs -V "$m" branch "$@"; }
of_branch() { branch list -j | jq -r ".branches[] | select(.name == \"$1\").$2"; }
is_guarded() { test "$(of_branch "$1" purpose)" = masked; }
refused() { fails 1 "masked database.*pagefs db reset $1 " "refused: ${*:2}" "${@:2}"; }
echo "update people set mail = 'hidden'" >"$T/mask.sql"

PATH=$old:$PATH mkvol "$T/shop" && PATH=$old:$PATH mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop fsync=off <<<"create table people as select 'secret' as mail"
pg_stop "$data"
PATH=$old:$PATH gateway_start --volume "$T/shop" &&
    url=$(pagefs db create masked --mask "$T/mask.sql") && gateway_stop || bail 'no masked database'
umount_vol "$m"
mount_vol "$T/shop" "$m" && gateway_start --volume "$T/shop" || bail 'no upgrade'
ok 'a database of pagefs 0.5 is guarded without being used' wait_for 30 is_guarded masked

fork=$(of_branch masked fork)
quietly branch create early --from "masked@$fork"
refused masked branch reset masked
refused masked branch restore masked --to "masked@$fork"
refused masked branch rename masked other
refused masked branch promote masked --keep-as masked
quietly branch create child --from masked
refused masked branch promote child
fails 1 busy 'mv is refused, too' mv "$m/branches/masked" "$m/branches/other"
ask() { V=$T/shop control "$1"; }
like "$(ask '{"op":"branch.reset","name":"masked","to":"early","adopt":true}')" 'db reset' \
    "... and the gateway's own request, for a branch that it hasn't built"
ids="\"id\":$(of_branch masked id),\"heir\":$(of_branch early id)"
like "$(ask '{"op":"branch.succeed",'"$ids}")" 'db reset' '... and a failover'
ok 'other branches are reset as ever' branch reset child --discard

ok 'db reset works' pagefs db reset masked
outputs '... under the same URL' hidden at "$url" 'table people'
refused masked branch reset masked
recover() { pagefs -V "$m" pg recover "$1" -b masked --on "$url" --table people --as earlier; }
fails 1 'masked database' "original rows aren't recovered into it" recover main
quietly pagefs -V "$m" snapshot create after-mask --of masked
ok '... unlike masked ones' recover after-mask
quietly pagefs db create lax --mask <(echo "update people set mail = left(mail, 3)")
fails 1 'masked database' "... but not another mask's" recover lax
quietly pagefs db create job --from masked
refused job branch reset job --to main
quietly pagefs db create plain
outputs 'a database without a mask is an ordinary branch' user of_branch plain purpose
quietly pagefs db reset plain --to masked
refused plain branch reset plain --to main
ok 'a masked database can be deleted' pagefs db delete job
ok 'the gateway ends' gateway_stop
done_testing
