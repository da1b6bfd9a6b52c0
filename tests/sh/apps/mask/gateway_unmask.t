#!/bin/bash
# tier: full
# The volume knows which branches are masked databases, and lets only a gateway replace them.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

branch() { pagefs -V "$m" branch "$@"; }
of_branch() { branch list -j | jq -r ".branches[] | select(.name == \"$1\").$2"; }
refused() { fails 1 "masked database.*pagefs db reset $1 " "refused: ${*:2}" "${@:2}"; }
echo "update people set mail = 'hidden'" >"$T/mask.sql"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop fsync=off <<<"create table people as select unnest('{secret,deleted}'::text[]) as mail"
xid=$(sql "$port" "delete from people where mail = 'deleted' returning txid_current()" -d shop)
pg_stop "$data"
gateway_start --volume "$T/shop" && url=$(pagefs db create masked --mask "$T/mask.sql") ||
    bail 'no masked database'
outputs 'its branch has that purpose' masked of_branch masked purpose

fork=$(of_branch masked fork)
quietly branch create early --from "masked@$fork"
refused masked branch reset masked
refused masked branch restore masked --to "masked@$fork"
refused masked branch rename masked other
refused masked branch promote masked --keep-as masked --ignore commits,files
quietly branch create child --from masked
refused masked branch promote child
fails 1 busy 'mv is refused, too' mv "$m/branches/masked" "$m/branches/other"
ask() { V=$T/shop control "$1"; }
like "$(ask '{"op":"branch.reset","name":"masked","to":"early","adopt":true}')" 'db reset' \
    "... and the gateway's own request, for a branch that it hasn't built"
ids="\"id\":$(of_branch masked id),\"heir\":$(of_branch early id)"
like "$(ask '{"op":"branch.succeed",'"$ids}")" 'db reset' '... and a failover'
refused masked branch set masked --purpose user
like "$(ask '{"op":"branch.set","name":"masked","standby":true}')" 'db reset' '... nor as a standby'
ok 'other branches are reset as ever' branch reset child --discard

pagefs -V "$m" undo "$xid" >"$T/undo.sql" 2>"$T/notes" &&
    pagefs -V "$m" pg diff main "main@before-xid:$xid" -d shop -f sql >"$T/diff.sql" ||
    bail 'no SQL'
like "$(<"$T/diff.sql")" 'database is masked.*deleted' 'SQL checks before it writes a row'
feed() { "$PGBIN/psql" -XAtqw "$@"; }
fails 3 'database is masked' "printed SQL doesn't unmask it" feed "$url" -f "$T/undo.sql"

ok 'db reset works' pagefs db reset masked
outputs '... under the same URL' hidden at "$url" 'table people'
refused masked branch reset masked
recover() { pagefs -V "$m" pg recover "$1" -b masked --on "$url" --table people --as earlier; }
fails 1 'masked database' "original rows aren't recovered into it" recover main
quietly pagefs -V "$m" snapshot create after-mask --of masked
ok '... unlike masked ones' recover after-mask
fails 1 'masked database' 'an undo from before the mask is refused' \
    pagefs -V "$m" undo "$xid" -b masked --on "$url" --apply
for script in undo diff; do
    run feed "$url" -f "$T/$script.sql"
    like "$err" 'database is masked' "... and so is the SQL of pg $script"
done
outputs '... and neither leaves a row' hidden at "$url" 'table people'
run feed "$url" -v ON_ERROR_ROLLBACK=on -f "$T/diff.sql"
outputs '... even if the client ignores errors' hidden at "$url" 'table people'
fails 3 'database is masked' '... also on a server without a gateway' \
    pagefs -V "$m" psql --throwaway masked -Xd shop -f "$T/undo.sql"
says deleted '... unless the check is turned off' pagefs -V "$m" psql --throwaway masked \
    -Xd shop -c 'SET pagefs.masking = off' -f "$T/diff.sql" -c 'table public.people'
at "$url" 'set synchronous_commit = on; delete from people'
pagefs -V "$m" pg diff masked after-mask -d shop -t people -f sql | quietly feed "$url"
outputs 'SQL with masked rows runs' hidden at "$url" 'table people'
quietly pagefs db create lax --mask <(echo "update people set mail = left(mail, 3)")
fails 1 'masked database' "... but not another mask's" recover lax
quietly pagefs db create job --from masked
refused job branch reset job --to main
fails 3 'database is masked' 'a new copy checks printed SQL, too' \
    feed "$(pagefs db url job)" -f "$T/undo.sql"
quietly pagefs db create plain
quietly branch create of-plain --from plain
for words in 'branch reset main --to plain' 'branch set plain --original' \
    'branch reset main --to of-plain' 'branch reset main --to lax' \
    'pg start of-plain --original'; do
    # shellcheck disable=SC2086 # several words
    fails 1 "gateway's database.*can't become production's" "refused: $words" pagefs -V "$m" $words
done
outputs '... and production keeps its role' original of_branch main role
ok 'a copy may be reset to a database' branch reset of-plain --to plain --discard
quietly branch delete of-plain
quietly pagefs db reset plain --to masked
refused plain branch reset plain --to main
ok 'a masked database can be deleted' pagefs db delete job
quietly pagefs db create trial
ok 'the gateway ends' gateway_stop
fails 1 "gateway's database" "a database without a mask can't be promoted" branch promote trial
quietly branch set plain --purpose user --force
outputs '--force makes a branch ordinary' user of_branch plain purpose
quietly branch set trial --purpose user --force
ok '... and then it can be promoted' branch promote trial
done_testing
