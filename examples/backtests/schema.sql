-- Prices with a partition for each month, and a role for the workers that read them.
create table prices (symbol int, ts timestamptz, cents int not null, primary key (symbol, ts))
    partition by range (ts);

-- Create the missing partitions for a span of time. CREATE TABLE ... PARTITION OF would wait for
-- all queries on prices, and replicas would have to cancel theirs or lag. ATTACH does neither.
create function add_months(since timestamptz, until timestamptz) returns void
language plpgsql set timezone = 'UTC' as $$
declare
    month timestamptz;
    name text;
begin
    for month in select generate_series(date_trunc('month', since), until, '1 month') loop
        name := 'prices_' || to_char(month, 'YYYY_MM');
        continue when to_regclass(name) is not null;
        execute format('create table %I (like prices including all)', name);
        execute format('alter table prices attach partition %I for values from (%L) to (%L)',
                       name, month, month + interval '1 month');
    end loop;
end $$;

create role reader login;
grant select on prices to reader;
