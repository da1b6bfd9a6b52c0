#!/bin/bash
# tier: full
# pg undo keeps transactions whole: it finds those that depend on a mistake.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/tracker.sh"
titles="select string_agg(title, ' ' order by id) from issues where id > 24"

bots=()
for n in 1 2 3; do
    mistake "savepoint s; call open_issue(1, 'bot$n')" && bots+=("$xid")
    q "begin; savepoint s; call announce('bot$n'); commit"
    [ "$n" != 2 ] || app "comment_on('bot2')" "open_issue(1, 'real')" "announce('real')"
done
err=$(script -qec "stty cols 80; pagefs pg undo ${bots[*]} --apply" /dev/null </dev/null |
    tr -d '\r')
err=${err##*pagefs pg undo: }
like "$err" "No command is safe.*--except ${bots[1]} --with [0-9]+,[0-9]+: [^:]*rehearsed" \
    'a bot has opened issues, and one has got a comment'
ok '... and the refusal fits a screen' test "$(fold -w80 <<<"$err" | wc -l)" -lt 24
says 'except has left 1 in place' '... the user may leave that one' as_chosen except
leaves "$titles" 'bot2 real' '... that issue stays, and the others go with their notifications'

mistake "call open_issue(2, 'bot4')" && app "comment_on('bot4')"
fails 1 'No command is safe.*discards the later work.*comments \+1' \
    "somebody's work depends on the only mistake" undo
ok '... the user may discard it' as_chosen discards
leaves "$titles" 'bot2 real' '... whole'

mistake "delete from issues where title = 'i2'"
q 'delete from comments where issue_id = 2'
q "delete from notifications where (subject_type, subject_id) = ('Issue', 2)"
fails 1 'without their rows in public.comments' 'jobs have cleaned up after a delete' undo
like "$(tail -n1 <<<"$err")" '^    pagefs pg undo .*--with' '... the advice comes last'
ok '... and works' as_advised
leaves 'select count(*) from comments where issue_id = 2' 3 '... and brings the children back'

fails 1 "isn't among the chosen" '--except checks its XIDs' undo --except 5
fails 1 "isn't a list of XIDs" '... and so does --with' undo --with 5x
pg_stop "$m/pg" immediate
done_testing
