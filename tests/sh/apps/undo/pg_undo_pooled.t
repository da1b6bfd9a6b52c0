#!/bin/bash
# tier: integration
# --on through PgBouncer in transaction mode, as a role that merely owns the tables.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/../../pgbouncer.sh"
need pgbouncer

production 'autovacuum = off'
direct=postgresql://app:$secret@127.0.0.1:$port/postgres
sql "$port" "grant create on schema public to app; set role app;
    create table users (id serial primary key, email text unique);
    create table orders (id int primary key,
        buyer int references users on delete cascade on update cascade);
    create table audit (what text); create table notes (id int primary key);
    create function audit() returns trigger language plpgsql
        as 'begin insert into audit values (tg_op); return null; end';
    insert into users select i, 'm' || i from generate_series(1, 4) i;
    insert into orders select id, id from users; insert into notes values (1);
    create trigger audit after insert or update or delete on users
        for each row execute function audit()"
quietly follow "$direct"
bouncer_start "$direct" "host=127.0.0.1 port=$port connect_query='set work_mem = 5000'" \
    'pool_mode = transaction' 'server_round_robin = 1' 'default_pool_size = 2' || bail 'no pooler'
url=$(url_at "$direct" "127.0.0.1:$bouncer_port" sslmode=disable)

undo() { pagefs undo "$xid" --apply --on "$url" "$@"; }
mistake() { xid=$(sql "$port" "$1; select txid_current()"); }
grant_as_advised() { sql "$port" "$(sed -n 's/.*in database postgres: //p' <<<"$err")"; }
rows() {
    sql "$port" 'table users order by 1' -c 'table orders order by 1' -c 'table audit' \
        -c 'table notes' -c 'select tgenabled from pg_trigger'
}
# What the application finds in the two sessions of the pool.
sessions() {
    echo "begin; select name, setting from pg_settings where source = 'session' union all
        select relname, '' from pg_class where relnamespace = pg_my_temp_schema();" >"$T/look"
    "$PGBIN/psql" -XAtq "$url" -f "$T/look" \
        -c "\\! $PGBIN/psql -XAtq '$url' -f $T/look -c commit" -c commit |
        grep -vE '^(client_encoding|application_name)' # PgBouncer sets these for each client
}
clean=$'work_mem|5000\nwork_mem|5000' right=$(rows)

mistake "delete from users where id = 1; update users set email = 'wrong' where id = 2;
    insert into users values (9); insert into orders values (9, 9);
    update orders set buyer = 9 where id = 3; drop table notes"
ok "a table's owner needs no further rights" undo
is "$(rows)" "$right" '... and no trigger or cascade fires'
is "$(sessions)" "$clean" "... and the pool's sessions are as they were"

recover() { pagefs pg recover "main@before-xid:$xid" --as earlier --on "$url" "$@"; }
ok 'a table is recovered' recover -t users
is "$(sql "$port" 'select count(*) from earlier') $(sessions)" "4 $clean" '... likewise'
fails 1 "server's own address" 'a whole database is refused' recover -d postgres

sql "$port" "insert into audit values ('kept')" && right=$(rows)
mistake 'delete from audit' && quietly undo
fails 1 'has such rows already' "rows without a key aren't doubled, even without marks" undo

mistake 'delete from orders'
fails 1 'batch has to record.*GRANT EXECUTE' 'batches ask for their right' undo --batch 1
grant_as_advised
json .batches 4 '... and then keep their session' undo --batch 1 --json
is "$(rows) $(sessions)" "$right $clean" '... and leave nothing in it'

mistake 'truncate users restart identity cascade'
sql "$port" "insert into users (email) values ('newcomer'); insert into orders values (50, 1)"
fails 1 'app@127.*renumber' 'advice has no password' undo
PGPASSWORD=$secret ok '... and works' eval "$(grep '^    pagefs undo' <<<"$err")"
is "$(sql "$port" 'select buyer from orders order by id' | paste -s)" $'1\t2\t3\t4\t5' \
    '... with foreign keys on'
right=$(rows)

mistake 'update users set id = 20 where id = 2'
fails 1 'foreign keys must be off' 'a changed key asks for the other right' undo
grant_as_advised
ok '... and is then taken back' undo
is "$(rows) $(sessions)" "$right $clean" '... and foreign keys are on again'

quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
pg_stop "$prod"
done_testing
