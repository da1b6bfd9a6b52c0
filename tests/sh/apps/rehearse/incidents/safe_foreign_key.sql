-- Add a foreign key, and validate it in a transaction of its own.
-- source: https://github.com/fly-apps/safe-ecto-migrations

-- [schema]
create table orders (id bigserial primary key, customer_id bigint, total int);
insert into orders (customer_id, total) select n % 2000 + 1, n from generate_series(1, 50000) n;
create table customers (id bigserial primary key, purchases int);
insert into customers (purchases) select 0 from generate_series(1, 2000) n;

-- [writes]
begin;
insert into orders (customer_id, total) values (:n % 2000 + 1, :n);
update orders set total = total + 1 where id = :n;
insert into customers (purchases) values (0);
update customers set purchases = purchases + 1 where id = :n;
commit;

-- [migration]
set lock_timeout = '2s';
alter table orders add constraint orders_customer_fk
    foreign key (customer_id) references customers not valid;
alter table orders validate constraint orders_customer_fk;
