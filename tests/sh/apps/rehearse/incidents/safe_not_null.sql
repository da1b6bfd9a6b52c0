-- Set NOT NULL without a scan, by way of a validated check.
-- source: https://github.com/ankane/strong_migrations

-- [schema]
create table orders (id bigserial primary key, customer_id bigint, total int);
insert into orders (customer_id, total) select n % 2000 + 1, n from generate_series(1, 50000) n;

-- [writes]
insert into orders (customer_id, total) values (:n % 2000 + 1, :n);
update orders set total = total + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
alter table orders add constraint has_total check (total is not null) not valid;
alter table orders validate constraint has_total;
begin;
alter table orders alter column total set not null;
alter table orders drop constraint has_total;
commit;
