-- Widen a primary key with a second column, a trigger, a backfill and a quick swap.
-- source: https://dba.stackexchange.com/questions/321828

-- [schema]
create table orders (id serial primary key, customer_id bigint, total int);
insert into orders (customer_id, total) select n % 2000 + 1, n from generate_series(1, 50000) n;

-- [writes]
insert into orders (customer_id, total) values (:n % 2000 + 1, :n);
update orders set total = total + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
alter table orders add column wide_id bigint;
create function copy_id() returns trigger language plpgsql
    as 'begin new.wide_id = new.id; return new; end';
create trigger copy_id before insert or update on orders for each row execute function copy_id();
do $$ begin
    for low in 0..50000 by 1000 loop
        update orders set wide_id = id where id > low and id <= low + 1000;
        commit;
    end loop;
end $$;
create unique index concurrently orders_wide_id on orders (wide_id);
alter table orders add constraint has_wide_id check (wide_id is not null) not valid;
alter table orders validate constraint has_wide_id;
analyze orders;
begin;
alter table orders alter column wide_id set not null;
alter table orders drop constraint has_wide_id, drop constraint orders_pkey;
alter table orders add constraint orders_pkey primary key using index orders_wide_id;
alter sequence orders_id_seq as bigint owned by orders.wide_id;
alter table orders alter column wide_id set default nextval('orders_id_seq');
drop trigger copy_id on orders;
drop function copy_id();
alter table orders drop column id;
alter table orders rename column wide_id to id;
commit;
