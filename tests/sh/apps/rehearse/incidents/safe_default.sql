-- Add a required column with a constant default, which needs no rewrite.
-- source: https://github.com/ankane/strong_migrations

-- [schema]
create table orders (id bigserial primary key, customer_id bigint, total int);
insert into orders (customer_id, total) select n % 2000 + 1, n from generate_series(1, 50000) n;

-- [writes]
insert into orders (customer_id, total) values (:n % 2000 + 1, :n);
update orders set total = total + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
alter table orders add column is_gift boolean not null default false;
