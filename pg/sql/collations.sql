-- The C library's locales that are in use, each with a collation by which this session can sort in
-- it; and whether the session's database has the encoding UTF-8.
with databases as (
    select datname, datcollate::text as locale from pg_database d
    where coalesce(to_jsonb(d)->>'datlocprovider', 'c') = 'c'),
collations as (
    select oid, collcollate::text as locale,
           format('%s.%I', collnamespace::regnamespace, collname) as name
    from pg_collation
    where collprovider = 'c' and collencoding in (-1, pg_char_to_encoding(getdatabaseencoding()))),
used as (
    select locale from databases
    union select locale from collations where oid in (select attcollation from pg_attribute))
select locale, coalesce(
           (select '"default"' from databases
            where datname = current_database() and locale = u.locale),
           (select min(name) from collations
            where lower(replace(locale, '-', '')) = lower(replace(u.locale, '-', '')))),
       getdatabaseencoding() = 'UTF8'
from used u where locale not in ('C', 'POSIX') order by 1
