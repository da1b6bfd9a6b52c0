-- Replace an index that is in use by a covering one, both concurrently.
-- source: https://github.com/EkuboProtocol/indexer/pull/160

-- [schema]
create table orders (id bigserial primary key, customer_id bigint, total int);
insert into orders (customer_id, total) select n % 2000 + 1, n from generate_series(1, 50000) n;
create index orders_customer on orders (customer_id);

-- [writes]
insert into orders (customer_id, total) values (:n % 2000 + 1, :n);
update orders set total = total + 1 where id = :n;
select sum(total) from orders where customer_id = :n;

-- [migration]
set lock_timeout = '2s';
create index concurrently orders_covering on orders (customer_id) include (total);
vacuum (analyze) orders;
drop index concurrently orders_customer;
