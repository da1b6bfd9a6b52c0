#!/bin/bash
# tier: full
# In large tables, undo learns an invariant from a sample, and confirms it where it recomputes.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

q "create table topics (id int primary key, posts_count int);
    create table posts (id serial primary key, topic_id int references topics, body text)
        with (fillfactor = 10);
    create index on posts (topic_id);
    insert into topics select i, i % 9 + 1 from generate_series(1, 500) i;
    insert into posts (topic_id, body)
        select id, repeat('x', 500) from topics, generate_series(1, posts_count);
    update topics set posts_count = 50 where id = 2"
post() {
    echo "insert into posts (topic_id) values ($1);
        update topics set posts_count = posts_count + 1 where id = $1"
}

mistake "$(post 1)" && q "$(post 1)"
tells 0 'posts_count is recomputed' 'a count outside the sample' undo --on-conflict keep
is "$(q 'select posts_count from topics where id = 1')" 3 '... is right'

mistake "$(post 2)" && q "$(post 2)"
fails 1 "even before the mistake it wasn't for id=2" 'a row that never followed the formula' \
    undo --on-conflict keep
ok '... is left to the user' undo --on-conflict keep --counter topics.posts_count
is "$(q 'select posts_count from topics where id = 2')" 51 '... whose choice counts'

mistake 'delete from posts where topic_id = 2; delete from topics where id = 2'
ok '... and it may come back as it was' undo
pg_stop "$m/pg" immediate
done_testing
