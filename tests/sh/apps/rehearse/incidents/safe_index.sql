-- Build an index concurrently.
-- source: https://github.com/fly-apps/safe-ecto-migrations

-- [schema]
create table orders (id bigserial primary key, customer_id bigint, total int);
insert into orders (customer_id, total) select n % 2000 + 1, n from generate_series(1, 50000) n;

-- [writes]
insert into orders (customer_id, total) values (:n % 2000 + 1, :n);
update orders set total = total + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
create index concurrently orders_customer on orders (customer_id);
