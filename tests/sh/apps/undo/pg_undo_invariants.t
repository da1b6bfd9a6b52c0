#!/bin/bash
# tier: full
# postgres: each version
# undo keeps true what was always true, in each way to run it, and obeys the user's own checks.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/tracker.sh"
closed="select string_agg(title, ' ' order by id) from issues where is_closed and id < 16"
stamps="select lock_version, updated_unix from issues where title = 'i5'"

mistake "call set_closed('i5', true); call set_closed('i10', true); call set_closed('i15', true)"
app "set_closed('i5', false)" "comment_on('i10')" "set_closed('i3', true)" "set_closed('i13', true)"
later=$(q "$stamps")
says "num_closed_issues +count .*is_closed = 't' and is_pull = 'f'; tested on 5 states" \
    'a count with two conditions is found' pagefs undo "$xid" --model
ok 'issues were closed, and one was opened again' undo --on-conflict keep --batch 2
leaves "$closed" 'i3 i13' '... the count is recomputed after the last batch'
is "$(q "$stamps")" "$later" '... and the version and the time stay'

mistake "update issues set is_closed = true where id in (1, 6)" && app "set_closed('i11', true)"
fails 1 'num_closed_issues was always.*--on-conflict keep' 'later work has counted wrong rows' undo
ok '... the user may overrule that' undo -n \
    --ignore count:projects.num_closed_issues --ignore count:public.labels.num_closed_issues
pagefs undo "$xid" --on-conflict keep >"$T/script" 2>/dev/null
app "set_closed('i9', true)"
ok '... a printed script runs after more work' q '' -f "$T/script"
leaves "$closed" 'i3 i9 i11 i13' '... and mends a table that the mistake has not written'

mistake "call comment_on('i1')" && app "comment_on('i1')"
run undo --json --check 'select false'
is "$(jq -c '[.rehearsed, .remedies[].value]' <<<"$out")" '[false,"keep"]' \
    'advice that fails its rehearsal is not recommended'

mistake "update projects set budget = 0, api_token = 'wrong secret'"
q "update projects set budget = 30, api_token = 'new secret' where id = 1"
fails 1 'No command is safe.*--counter public.projects.budget or' 'nothing explains a number' undo
is "$(grep -c 'secret\|^ *pagefs undo [0-9]' <<<"$out$err")" 0 '... no guess or secret is shown'

decided() { undo --on-conflict keep --absolute projects.budget "$@"; }
fails 1 'must return true.*returns \(f\)' 'a query of the user fails' \
    decided --check 'select min(budget) = 500 from projects'
fails 1 'check-command has failed' '... or a command' decided --check-command false
write_check() {
    printf '#!/bin/sh\n"%s" -XAt %s\n' "$PGBIN/psql" "$1" >"$T/check" && chmod +x "$T/check"
}
write_check "-c 'select sum(budget) from projects' \$DATABASE_URL | grep 1030"
ok '... both see the result' decided --check 'select sum(budget) = 1030 from projects' \
    --check-command "$T/check"

mistake 'update issues set is_closed = true where id = 7'
write_check "-h '$PGSOCKETS' -p $port -c \"call set_closed('i2', true)\""
fails 1 'num_closed_issues was always' 'work after the rehearsal is checked under the locks' \
    undo --check-command "$T/check"
pg_stop "$m/pg" immediate
done_testing
