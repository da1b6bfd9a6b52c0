#!/bin/bash
# tier: full
# No write to the source goes unnoticed, during a cut-over or after it.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/cutover.sh"

production "${logical[@]}" 'wal_writer_delay = 1s' 'max_prepared_transactions = 1'
# The follower can't copy this table while the file `closed` exists.
quietly sql "$port" "alter role app superuser;
    create function gate() returns bool language plpgsql as 'begin
        while pg_stat_file(''$T/plain/closed'', true) is distinct from null loop
            perform pg_sleep(0.05); end loop;
        return true; end';
    create domain slow as int check (public.gate()); create unlogged table gated (n slow);
    create unlogged table cache (n int); select lo_create(1)"
quietly follow --logical "$url" || bail 'no follower'
trust_locally
# A client may override a read-only default.
sneak() { quietly sql "$port" "begin read write; set synchronous_commit = off; $1; commit"; }
process_with() { in_follower "select pid from pg_stat_activity where $1" | grep .; }
is_at_gate() { process_with "wait_event = 'PgSleep'"; }

sql "$port" 'insert into gated values (1)' && touch "$T/plain/closed"
spawn cutover --fence --no-rehearsal
command=$!
wait_for 120 is_at_gate
sneak 'delete from item where id = 1' && rm "$T/plain/closed"
not_ok 'a commit during the cut-over fails it' wait "$command"
adopt "$(agent)"
like "$(<"$T/spawn.$command.log")" 'still production.*during the cut-over: public.item' \
    '... and is named'
ok '... the fence is lifted' sql "$port" 'delete from item where id = 2'
ok '... following goes on' equals_source
outputs '... without passwords' 0 in_follower 'select count(rolpassword) from pg_authid'

sql "$port" 'insert into gated values (2)' && touch "$T/plain/closed"
spawn cutover --fence --no-rehearsal
command=$!
wait_for 120 is_at_gate
checkpointer=$(process_with "backend_type = 'checkpointer'")
adopt "$checkpointer" && kill -STOP "$checkpointer" && rm "$T/plain/closed"
wait_for 120 process_with "query = 'checkpoint' and query_start < now() - interval '3 s'"
sneak 'delete from item where id = 3' && kill -CONT "$checkpointer"
not_ok 'so does a commit while the follower stalls in its last step' wait "$command"
adopt "$(agent)"
like "$(<"$T/spawn.$command.log")" 'still production' '... before it takes over'

says 'nothing was written' 'the next attempt works' cutover --fence --no-rehearsal
ok '... and has everything' dumps_agree
quietly sql "$port" 'vacuum analyze'
says '^nothing was written' "maintenance on the source doesn't count" cutover
sql "$port" "begin read write; delete from item; prepare transaction 'p'"
fails 1 'uncommitted work' '... but a transaction that may yet commit does' cutover
sql "$port" "rollback prepared 'p'" -c 'set default_transaction_read_only = off'
while IFS='|' read -r statement named; do
    sneak "$statement"
    fails 1 "after the cut-over: .*$named" "afterwards: $statement" cutover
done <<'END'
update item set price = 0|public.item
insert into cache values (1)|public.cache
select lo_put(1, 0, 'x')|large objects
select nextval('item_id_seq')|sequences
alter role postgres password 'x'|passwords
create index on item (price)|the schema
truncate moved|public.moved
END
fails 1 'public.item.*--force' 'unfollow keeps the evidence' pagefs unfollow "$m"
move_slots pagefs
fails 1 "can't find out.*moved" 'a slot that was moved proves nothing' cutover
quietly pagefs unfollow --force "$m"
outputs 'unfollow --force drops it' '' traces
end_all
