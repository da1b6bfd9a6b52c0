-- Checks whether original values have survived masking. Before the mask runs, distinctive values
-- are sampled. Afterwards all columns, large objects and the texts of mask_catalog.sql are searched
-- for them. Each match is a finding (mask_directives.sql), and so is what can't be searched.
--
-- To search for all values in one pass, each value is indexed by its rarest word. A column's text
-- is split into words, and compared only with the values that are indexed by these words.

-- Values are in lower case.
create temp table mask_samples (id oid, source text, value text collate "C");
create index on mask_samples (id);
create temp table mask_words (word text collate "C", value text collate "C");
create index on mask_words (word);
create temp table mask_hits (name text collate "C", value text collate "C");

-- Most separators are blanks already, so this is faster than regexp_split_to_array().
create function pg_temp.words_of(value text) returns text[] language sql immutable as $$
  select string_to_array(regexp_replace(value, '\\[nrt]|[\x01-\x1f!-/:-@[-`{-~]', ' ', 'g'), ' ')
$$;

-- Whether it is unlikely to occur by chance: not a short word, a date, or a small or round number.
create function pg_temp.is_distinctive(value text) returns bool language sql immutable as $$
  select length(value) between 8 and 200 and value !~ '^(\d{4}-\d\d-\d\d|[[{]|---)' and case
    when value ~ '^-?\d*\.?\d*$' then value ~ '\d{9}' and value !~ '000(\.|$)'
    else value ~ '[\d@ ]' or length(value) >= 12 end
$$;

-- The expression for a column's text; null if its type can't hold such a value.
create function pg_temp.searched_text(attname name, type oid) returns text language sql stable as $$
  select format('lower(%s collate "C")',
    format(case typname when 'bytea' then 'encode(t.%I, ''escape'')' else 't.%I::text' end,
      attname))
  from pg_type where oid = type and typcategory not in ('B', 'D', 'E', 'G', 'R', 'T', 'V')
$$;

-- --- before the mask -----------------------------------------------------------------------------

-- A value that many rows share is a code or a default. Email addresses always count, even inside
-- other text; of a table that is emptied, only they do.
create procedure pg_temp.sample_table(t mask_tables, has_rules bool) language plpgsql as $$
declare
  is_emptied constant bool := has_rules and not exists (select from mask_plan where id = t.id);
  cells text;
begin
  select string_agg(format('(%L, %s)', c.name, content), ', ') into cells
    from mask_columns c, pg_temp.searched_text(attname, type) content
    where id = t.id and content is not null and not exists (select from mask_plan p
      where p.name = c.name and rule in ('keep', 'pick'));
  if cells is null then
    return;
  end if;
  execute format($sql$
    with seen as (
      select c.source, left(c.content, 2000) as value, count(*) as n
      from %s t, lateral (values %s) c (source, content) group by 1, 2)
    insert into mask_samples
      select $1, source, value from seen where not $2 and n <= 4 and pg_temp.is_distinctive(value)
      union select $1, source, substring(value from '[\w.+-]{1,64}@[\w.-]{1,99}\.[a-z]{2,20}')
        from seen where value like '%%@%%.%%'
    $sql$, pg_temp.some_rows(t, 200), cells) using t.id, is_emptied;
exception when insufficient_privilege then null; -- the search reports that
end $$;

create procedure pg_temp.take_samples(has_rules bool) language plpgsql as $$
declare
  t mask_tables;
begin
  for t in select * from mask_tables where kind <> 'm' and bytes > 0 loop
    call pg_temp.sample_table(t, has_rules);
    commit;
  end loop;
end $$;

-- --- after it ------------------------------------------------------------------------------------

-- A secret that was emptied in a setting must not be left in a function or a table, either.
create procedure pg_temp.index_samples() language sql as $$
  insert into mask_samples select null, name, value
    from mask_extras, unnest(texts) content, lower(content collate "C") whole,
      regexp_replace(whole, case when name like 'setting %' then '^' else '^\w+=' end, '') value
    where is_emptied and pg_temp.may_be_secret(name) and pg_temp.is_distinctive(value);
  insert into mask_words
    select distinct on (value) word, value
    from (select distinct value from mask_samples) s, unnest(pg_temp.words_of(value)) word
    where word <> ''
    order by value, length(word) < 4, count(*) over (partition by word), length(word) desc;
  analyze mask_samples, mask_words, mask_plan;
$$;

-- The sampled values in a text.
create function pg_temp.samples_in(content text) returns setof text language sql stable as $$
  with candidates as materialized (select value from mask_words
    where word in (select unnest(pg_temp.words_of(lower(content collate "C")))))
  select value from candidates, lower(content collate "C") lowered where strpos(lowered, value) > 0
$$;

-- The output of a built-in rule isn't searched: it equals another original only by chance. Nor is
-- that of "keep = EXPRESSION", which accepts originals. A policy that would hide rows is an error.
create procedure pg_temp.search_table(part regclass) language plpgsql set row_security = off as $$
declare
  whole constant oid := coalesce(pg_partition_root(part), part);
  title constant text := (select format('%I.%I', nspname, relname)
    from pg_class c join pg_namespace n on n.oid = relnamespace where c.oid = whole);
  cells text;
  computed text;
begin
  select string_agg(cell, ', '), string_agg(cell, ', ') filter (where rule like '=%')
    into cells, computed
    from pg_attribute a cross join format('%s.%I', title, a.attname) full_name
    left join mask_plan p on p.name = full_name collate "C" and p.id = whole,
    pg_temp.searched_text(a.attname, atttypid) content, format('(%L, %s)', full_name, content) cell
    where attrelid = part and a.attnum > 0 and content is not null
    and coalesce(rule, 'keep') ~ '^(keep$|keep in part$|=)';
  if cells is not null then
    execute format($sql$
      insert into mask_hits select distinct c.name, w.value
      from (select c.*, unnest(pg_temp.words_of(c.content)) as word
        from only %s t, lateral (values %s) c (name, content) where octet_length(c.content) >= 6) c
      join mask_words w using (word) where strpos(c.content, w.value) > 0
      $sql$, part, cells);
  end if;
  -- An expression may join a value to other letters, so that its words are gone.
  if computed is not null then
    execute format($sql$
      insert into mask_hits select distinct c.name, s.value
      from (select * from only %s limit 200) t, lateral (values %s) c (name, content),
        mask_samples s
      where s.id = $1 and strpos(left(c.content, 4000), s.value) > 0
      $sql$, part, computed) using whole;
  end if;
exception when insufficient_privilege then
  insert into mask_findings values ('accept', 'table ' || title, 'could not be searched');
end $$;

-- The catalog is read again, since a script may have changed it. An extension's table that isn't
-- kept has only the extension's own rows now.
create procedure pg_temp.search_tables() language plpgsql as $$
declare
  part regclass;
begin
  for part in select c.oid from pg_class c join pg_namespace n on n.oid = relnamespace
    where c.oid >= 16384 and relkind in ('r', 'm') and relpersistence <> 't' and relispopulated
    and pg_relation_size(c.oid) > 0
    and (pg_has_role(relowner, 'usage')
      or not exists (select from pg_depend
        where (classid, objid, deptype) = (c.tableoid, c.oid, 'e'))
      or format('table %I.%I', nspname, relname) collate "C"
        in (select name from mask_extras where not is_emptied))
  loop
    call pg_temp.search_table(part);
    commit;
  end loop;
end $$;

-- The pieces overlap by more than the length of a sampled value.
create procedure pg_temp.search_large_objects() language plpgsql as $$
declare
  piece_bytes constant int := 1048576;
  object oid;
  place int8;
  piece bytea;
begin
  for object in select oid from pg_largeobject_metadata loop
    place := 0;
    loop
      piece := lo_get(object, place, piece_bytes + 1024);
      insert into mask_hits select 'large objects', pg_temp.samples_in(encode(piece, 'escape'));
      exit when length(piece) <= piece_bytes;
      place := place + piece_bytes;
    end loop;
  end loop;
exception when insufficient_privilege then
  insert into mask_findings values ('accept', 'large objects', 'could not be searched');
end $$;

-- A definition may well name a table or a column that an audit log names, too.
create procedure pg_temp.search_catalog() language plpgsql as $$
begin
  call pg_temp.collect_definitions();
  insert into mask_hits select pg_temp.object_name(catalog, id, part), value
    from mask_definitions, pg_temp.samples_in(content) value
    where value collate "C" not in (select lower(relname::text collate "C") from mask_tables
      union select lower(attname::text collate "C") from mask_columns);
  insert into mask_hits select name, pg_temp.samples_in(array_to_string(texts, ' '))
    from mask_extras where not is_emptied and name !~ '^(table |large objects)';
end $$;

-- A script doesn't say what it masks. So a value counts as masked if it has left its column.
create procedure pg_temp.report_hits(has_rules bool) language plpgsql as $$
begin
  analyze mask_hits;
  delete from mask_samples s using mask_hits h
    where not has_rules and (h.name, h.value) = (s.source, s.value);
  insert into mask_findings
    select 'accept', name, 'has values of ' || pg_temp.on_one_line(min(source))
    from mask_hits left join mask_plan using (name)
    join (select value, min(source) as source from mask_samples group by value) s using (value)
    where strpos(lower(concat(rule) collate "C"), value) = 0 -- it isn't the rule's own constant
    group by name;
end $$;

-- A column that the script has dropped, or that has no values, needs no decision yet.
create procedure pg_temp.check_new_column(id oid, number int2, name text) language plpgsql
  set row_security = off as $$
declare
  present constant name := (select attname from pg_attribute
    where (attrelid, attnum) = (id, number) and not attisdropped);
  has_values bool := present is not null;
begin
  begin
    if has_values then
      execute format('select exists (select from %s where num_nonnulls(%I) > 0)', id::regclass,
        present) into has_values;
    end if;
  exception when insufficient_privilege then null;
  end;
  insert into mask_findings select 'keep', name, 'new since the script was first set'
    where has_values;
end $$;

create procedure pg_temp.check_result(has_rules bool) language plpgsql as $$
declare
  one mask_new_columns;
begin
  call pg_temp.index_samples();
  call pg_temp.lift_policies();
  for one in select * from mask_new_columns loop
    call pg_temp.check_new_column(one.id, one.attnum, one.name);
    commit;
  end loop;
  if exists (select from mask_words) then
    call pg_temp.search_tables();
    call pg_temp.search_large_objects();
    call pg_temp.search_catalog();
  end if;
  call pg_temp.restore_schema();
  call pg_temp.report_hits(has_rules);
end $$;
