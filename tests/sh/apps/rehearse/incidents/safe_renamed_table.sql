-- Rename a table, and leave a writable view for the running application.
-- source: https://gitlab.com/gitlab-org/gitlab/-/issues/121607

-- [schema]
create table orders (id bigserial primary key, customer_id bigint, total int);
insert into orders (customer_id, total) select n % 2000 + 1, n from generate_series(1, 50000) n;

-- [writes]
insert into orders (customer_id, total) values (:n % 2000 + 1, :n);
update orders set total = total + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
begin;
alter table orders rename to purchases;
create view orders as select * from purchases;
grant select, insert, update, delete on orders to app;
commit;
