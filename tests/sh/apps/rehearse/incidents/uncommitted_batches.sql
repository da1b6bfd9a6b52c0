-- A backfill's batches all ran in one transaction, which kept its row locks until the server was
-- killed for starting too slowly.
-- source: https://github.com/lobu-ai/lobu/pull/395
-- rules: many-rows
-- object: events
-- squawk: none

-- [schema]
create table events (id bigserial primary key, author text, seen bool);
insert into events (author, seen) select null, false from generate_series(1, 50000) n;

-- [writes]
insert into events (author, seen) values (null, false);
update events set seen = true where id = :n;

-- [migration]
set lock_timeout = '2s';
do $$ begin
    for low in 0..50000 by 1000 loop
        update events set author = 'system' where author is null and id > low and id <= low + 1000;
    end loop;
end $$;
