-- Index a partitioned table one partition at a time, as Postgres' manual describes.
-- source: https://granicus.if.org/sourcecode?a=commitdiff&h=5efd604ec0a3bdde98fe19d8cada69ab4ef80db3&p=postgresql

-- [schema]
create table readings (id bigserial primary key, sensor int) partition by range (id);
create table readings_1 partition of readings for values from (1) to (25000);
create table readings_2 partition of readings for values from (25000) to (maxvalue);
insert into readings (sensor) select n % 100 from generate_series(1, 50000) n;

-- [writes]
insert into readings (sensor) values (:n);

-- [migration]
set lock_timeout = '2s';
create index readings_sensor on only readings (sensor);
create index concurrently readings_1_sensor on readings_1 (sensor);
alter index readings_sensor attach partition readings_1_sensor;
create index concurrently readings_2_sensor on readings_2 (sensor);
alter index readings_sensor attach partition readings_2_sensor;
