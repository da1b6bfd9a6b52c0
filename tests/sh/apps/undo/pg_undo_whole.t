#!/bin/bash
# tier: full
# undo keeps transactions whole: the user can add later work, or leave a mistake in place.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/tracker.sh"
titles="select string_agg(title, ' ' order by id) from issues where id > 24"

bots=() news=()
for n in 1 2 3; do
    mistake "savepoint s; call open_issue(1, 'bot$n')" && bots+=("$xid")
    news+=("$(q "begin; select txid_current(); savepoint s; call announce('bot$n'); commit")")
    [ "$n" != 2 ] || app "comment_on('bot2')" "open_issue(1, 'real')" "announce('real')"
done
cols=$((80 + ${#PAGEFS_VOLUME} - 7)) # as if the volume in the advice were /srv/pg
err=$(script -qec "stty cols $cols; pagefs undo ${bots[*]} --apply" /dev/null </dev/null |
    tr -d '\r')
err=${err##*pagefs undo: }
like "$err" "Left alone.*since  public.comments: 1 inserted.*No command is safe" \
    'a bot has opened issues, and one has got a comment'
ok '... and the refusal fits a screen' test "$(fold -w"$cols" <<<"$err" | wc -l)" -lt 24
says 'except has left 1 in place' '... the user may leave that one' \
    as_answered --except "${bots[1]}" --with "${news[0]},${news[2]}"
leaves "$titles" 'bot2 real' '... that issue stays, and the others go with their notifications'

mistake "call open_issue(2, 'bot4')" && app "comment_on('bot4')"
fails 1 'comments: 1 inserted.*No command is safe.*discards the later work' \
    "somebody's work depends on the only mistake" undo
ok '... the user may discard it' as_chosen discards
leaves "$titles" 'bot2 real' '... whole'

mistake "delete from issues where title = 'i2'"
q 'delete from comments where issue_id = 2'
q "delete from notifications where (subject_type, subject_id) = ('Issue', 2)"
fails 1 'without their rows in public.comments' 'jobs have cleaned up after a delete' undo
ok '... and the user takes them back, too' as_chosen with
leaves 'select count(*) from comments where issue_id = 2' 3 '... which brings the children back'

fails 1 "isn't among the chosen" '--except checks its XIDs' undo --except 5
fails 1 "isn't a list of XIDs" '... and so does --with' undo --with 5x
pg_stop "$m/pg" immediate
done_testing
