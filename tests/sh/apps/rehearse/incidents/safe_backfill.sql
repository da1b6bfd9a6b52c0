-- Add a column, fill it in committed batches, and constrain it in two steps.
-- source: https://how2.sh/posts/how-to-run-postgresql-online-schema-migrations-with-low-locking

-- [schema]
create table orders (id bigserial primary key, customer_id bigint, total int);
insert into orders (customer_id, total) select n % 2000 + 1, n from generate_series(1, 50000) n;

-- [writes]
insert into orders (customer_id, total) values (:n % 2000 + 1, :n);
update orders set total = total + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
alter table orders add column channel text;
do $$ begin
    for low in 0..50000 by 1000 loop
        update orders set channel = 'web' where channel is null and id > low and id <= low + 1000;
        commit;
    end loop;
end $$;
alter table orders add constraint known_channel check (channel in ('web', 'shop')) not valid;
alter table orders validate constraint known_channel;
analyze orders;
