-- Marks the guesses of a draft that only the user can settle: neither repetition nor the schema
-- tells a code from a diagnosis or a login. A mask is refused while it has a mark, so the sample
-- values, which follow the mark on its line, get into no mask that is in use.
--
--     DECIDE (kept)     values stay because they look harmless
--     DECIDE (masked)   values are replaced, although the application may depend on them

-- --- what the schema names -----------------------------------------------------------------------

create temp table mask_literals (value text collate "C" primary key);

-- The text between any two quotes counts, so an apostrophe in a comment hides no literal. So do the
-- elements of a literal such as '{a,b}'.
create procedure pg_temp.note_literals(definition text) language sql as $$
  insert into mask_literals select distinct replace(value, E'\x01', '''')
    from unnest(string_to_array(replace(definition, '''''', E'\x01'), '''')) piece,
      unnest(piece || string_to_array(translate(piece, '{}"', ''), ',')) value
    where octet_length(piece) <= 2000 on conflict do nothing
$$;

create procedure pg_temp.find_literals() language plpgsql as $$
declare
  definition text;
begin
  call pg_temp.collect_definitions();
  for definition in select distinct content from mask_definitions where is_code loop
    call pg_temp.note_literals(definition);
  end loop;
  analyze mask_literals;
end $$;

-- --- marks ---------------------------------------------------------------------------------------

-- Whether its rows may have come with the application: there are few, and they aren't people.
create function pg_temp.may_be_seeded(t mask_tables) returns bool language plpgsql as $$
declare
  is_small bool;
begin
  if t.bytes = 0 or pg_temp.names_people('name', t.relname) then
    return false;
  end if;
  execute format('select count(*) between 1 and 100 from (select from %s limit 101) t', t.own_rows)
    into is_small;
  return is_small;
exception when insufficient_privilege then return false;
end $$;

-- Why the values that a guess keeps may be personal after all; or null. The kept words have marks
-- of their own.
create function pg_temp.doubt_if_kept(t mask_tables, c mask_columns, guess text[], sample text[])
  returns text language plpgsql stable as $$
declare
  category constant "char" := coalesce((pg_temp.element_of(c)).category, c.category);
begin
  if guess[1] = 'keep' then
    return case
      when guess[2] in ('a framework''s own records', 'migration records', 'time zones', 'colors')
        then null
      when category in ('S', 'E', 'B')
        and (pg_temp.is_sensitive(c.attname) or pg_temp.is_private_topic(c.attname))
        then guess[2] || ', but personal by the name'
      when category = 'B' and pg_temp.names_people('name', t.relname) then 'a fact about a person'
      when category in ('S', 'E') then guess[2] end;
  elsif guess[1] = 'redact'
    and exists (select from unnest(sample) value join mask_vocabulary on word = value) then
    return case
      when pg_temp.is_about_people(c.attname, t.relname) then 'vocabulary in a personal column'
      when exists (select from pg_attrdef where (adrelid, adnum) = (c.id, c.attnum)
        and pg_get_expr(adbin, adrelid) ~ '^''[^'']') then 'its default' end;
  end if;
  return null;
end $$;

-- Why the application may need the values that a guess replaces; or null.
-- occurrences: how often the sample's values were seen in all.
create function pg_temp.doubt_if_masked(t mask_tables, c mask_columns, guess text[], sample text[],
  occurrences int, may_be_seeded bool) returns text language plpgsql stable as $$
declare
  lost text[];
begin
  if guess[1] = 'pick' then
    return guess[2];
  elsif guess[1] in ('keep', 'email', 'phone') or pg_temp.is_about_people(c.attname, t.relname) then
    return null;
  elsif c.typname in ('json', 'jsonb') then
    return case when may_be_seeded then 'may be seed data' end;
  elsif coalesce((pg_temp.element_of(c)).category, c.category) <> 'S' then
    return null;
  end if;
  lost := array(select value from unnest(sample) value
    where guess[1] <> 'redact' or not pg_temp.is_vocabulary(value));
  return case
    when lost = '{}' then null
    when exists (select from unnest(lost) l join mask_literals on value = l)
      then 'the schema names some of its values'
    when cardinality(sample) <= least(50, occurrences / 5) then 'few values in many rows'
    -- Prose is seed data only in a look-up table.
    when may_be_seeded and (t.is_referenced or pg_temp.all_match(lost, '\S+|[[{].*'))
      then 'may be seed data' end;
end $$;

-- Null if there is nothing to decide. A column that is redacted can have both marks.
create function pg_temp.marks_for(t mask_tables, c mask_columns, guess text[], sample text[],
  occurrences int, may_be_seeded bool) returns text language sql stable as $$
  select nullif(concat_ws('; ', 'DECIDE (kept): ' || pg_temp.doubt_if_kept(t, c, guess, sample),
    'DECIDE (masked): ' || pg_temp.doubt_if_masked(t, c, guess, sample, occurrences, may_be_seeded)
  ), '') where guess[1] is not null
$$;

-- Up to five values, on one line. Those that a rule such as redact would replace come first.
create function pg_temp.examples(sample text[]) returns text language sql stable as $$
  select '. Values: ' || coalesce(string_agg(to_json(case when length(value) > 40
    then left(value, 37) || '...' else value end)::text, ', '), 'none to show')
  from (select value from unnest(sample) value
    order by pg_temp.is_vocabulary(value), value collate "C" limit 5) v
$$;
