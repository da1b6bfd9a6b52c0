-- A cleanup dropped an index that looked redundant, and the most frequent query went from
-- milliseconds to 45 seconds.
-- source: https://www.darshanturakhia.com/blog/ai-dropped-wrong-index-migration-query-spike
-- rules: other
-- object: orders_customer
-- squawk: ban-drop-index

-- [schema]
create table orders (id bigserial primary key, customer int, total int);
insert into orders (customer, total) select n % 5000, n from generate_series(1, 50000) n;
create index orders_customer on orders (customer);
create index orders_total on orders (total, customer);

-- [writes]
insert into orders (customer, total) values (:n % 5000, :n);
update orders set total = total + 1 where id = :n;
select id, total from orders where customer = :n;

-- [migration]
set lock_timeout = '2s';
drop index concurrently if exists orders_customer;
