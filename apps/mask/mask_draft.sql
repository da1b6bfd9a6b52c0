-- Generates a first draft of a mask's rules: a guess for each column (mask_guess.sql), adjusted to
-- its constraints, and marked where the user has to decide (mask_marks.sql). It runs in a temporary
-- copy. mask_layout.sql writes the file.
create temp table mask_guesses (id oid, attnum int2, rule text, why text, decision text,
  examples text);

-- The distinct values in some of a table's rows, and how often they occur in all, as
-- {COLUMN_NUMBER: {"values": ARRAY, "occurrences": N}}. An array gives its first elements.
create function pg_temp.sample_columns(t mask_tables) returns jsonb language plpgsql as $$
declare
  cells constant text := (select string_agg(format(case category
      when 'A' then '(%s, (t.%I::text[])[:20] collate "C")'
      else '(%s, array[t.%I::text] collate "C")' end, attnum, attname), ', ')
    from mask_columns where id = t.id
    and (category in ('S', 'N', 'D', 'A', 'B', 'E') or typname in ('json', 'jsonb')));
  samples jsonb;
begin
  if t.bytes > 0 and cells is not null then
    execute format($sql$
      select jsonb_object_agg(number, sample) from (
        select c.number, jsonb_build_object('occurrences', count(*),
          'values', array_agg(distinct left(v.value, 8000))::text) as sample
        from %s t, lateral (values %s) c (number, elements), unnest(c.elements) v (value)
        where v.value <> '' group by 1) s
      $sql$, pg_temp.some_rows(t, 1000), cells) into samples;
  end if;
  return samples;
exception when insufficient_privilege then return null;
end $$;

-- Learn a table's facts from data_model.sql. Its largest partition stands for a partitioned table.
create procedure pg_temp.describe_columns(t mask_tables) language plpgsql as $$
declare
  part constant oid := coalesce((select relid from pg_partition_tree(t.id) where isleaf
    order by pg_relation_size(relid) desc, relid limit 1), t.id);
begin
  if t.bytes = 0 or not exists (select from mask_columns where id = t.id) then
    return;
  end if;
  truncate model_sample, model_columns, model_facts;
  call pg_temp.model_describe_columns(part);
  delete from model_facts where grade <> 'strong';
  insert into mask_unix_times select id, attnum
    from model_facts join mask_columns on (id, attname) = (t.id, columns[1])
    where kind = 'unix_time';
  -- An original is no copy itself. Of several, lower_name belongs to name rather than to login.
  insert into mask_lowercase select distinct on (c.attnum) t.id, c.attnum, o.attnum
    from model_facts join mask_columns c on (c.id, c.attname) = (t.id, columns[1])
    join mask_columns o on (o.id, o.attname) = (t.id, columns[2])
    where kind = 'lowercase' and o.attname not in (select columns[1] from model_facts)
    order by c.attnum, strpos(lower(c.attname), lower(o.attname)) = 0, o.attnum;
exception when insufficient_privilege then null;
end $$;

-- What a row must satisfy if a column changes: its check constraints, and that generated columns
-- and the expressions of indexes can be computed and stored. Null if there is nothing.
create function pg_temp.conditions_on(c mask_columns) returns text language sql stable as $$
  select string_agg(condition, ' and ') from (
    select pg_get_expr(conbin, conrelid) from pg_constraint
      where conrelid = c.id and contype = 'c' and c.attnum = any (conkey)
    union all select format('length(row(%s)::text) > 0', pg_get_expr(indexprs, indrelid))
      from pg_index where indrelid = c.id and indexprs is not null
    union all select format('(%1$s)::%2$s::text is not distinct from (%1$s)::%3$s::text',
      pg_get_expr(adbin, adrelid), format_type(atttypid, atttypmod),
      format_type(atttypid, case atttypid when 'varchar'::regtype then -1 else atttypmod end))
      from pg_attrdef join pg_attribute on (attrelid, attnum) = (adrelid, adnum)
      where adrelid = c.id and attgenerated <> '') conditions (condition)
$$;

-- Try a rule on some rows: do the column's type, domain and conditions accept the result? Its
-- copies in lower case change with it.
create function pg_temp.is_accepted(t mask_tables, c mask_columns, expression text) returns bool
  language plpgsql as $$
declare
  copies constant int2[] := array(select attnum from pg_temp.lowercase_copies(c));
  checks constant text := (select string_agg(pg_temp.conditions_on(m), ' and ') from mask_columns m
    where id = c.id and attnum = any (copies || c.attnum));
  declared constant regtype := (select atttypid from pg_attribute
    where attrelid = t.id and attnum = c.attnum);
  columns text;
  holds bool;
begin
  if checks is null and declared = c.type and c.category <> 'A' then
    return true;
  end if;
  select string_agg(format(case when attnum = c.attnum then '(%s)::%s as '
      when attnum = any (copies) then 'lower((%s)::text)::%s as ' else '' end,
    expression, format_type(atttypid, atttypmod)) || quote_ident(attname), ', ') into columns
    from pg_attribute where attrelid = t.id and attnum > 0 and not attisdropped;
  execute format('select bool_and(%1$s), count(%2$I) from (select %3$s from %4$s t '
    'where (%1$s) is not false offset 0) t', coalesce(checks, 'true'), c.attname, columns,
    pg_temp.some_rows(t, 200)) into holds;
  return holds is not false;
exception when others then return false;
end $$;

-- Whether different values get different results. Only short results need to be tried.
create function pg_temp.stays_unique(t mask_tables, c mask_columns, rule text) returns bool
  language plpgsql as $$
declare
  holds bool;
begin
  if rule = 'empty' then
    return not c.required;
  elsif rule not in ('scramble', 'phone') and coalesce(c.width, 16) >= 16 then
    return true;
  end if;
  execute format('select count(distinct %I) = count(distinct %s) from %s t', c.attname,
    pg_temp.expression_for(c, rule), pg_temp.some_rows(t, 1000)) into holds;
  return holds;
exception when insufficient_privilege then return true;
end $$;

-- Random values would break a key, a reference, or an index such as "one primary address".
create function pg_temp.is_constrained(c mask_columns) returns bool language sql stable as $$
  select pg_temp.is_unique(c)
    or exists (select from pg_constraint
      where conrelid = c.id and contype in ('f', 'x') and c.attnum = any (conkey))
    or exists (select from pg_index where indrelid = c.id and (indisunique or indisexclusion)
      and indpred::text like format('%%:varattno %s %%', c.attnum))
$$;

create function pg_temp.fits(t mask_tables, c mask_columns, rule text) returns bool
  language plpgsql as $$
declare
  expression constant text := pg_temp.expression_for(c, rule);
begin
  -- A copy in lower case must be able to hold the result, too.
  if exists (select from pg_temp.lowercase_copies(c) l where case rule
    when 'empty' then l.required and not c.required
    else rule not in ('scramble', 'phone') and l.width < least(c.width, 36) end) then
    return false;
  end if;
  if expression is null or rule = 'pick' and pg_temp.is_constrained(c)
    or not pg_temp.is_accepted(t, c, expression) then
    return false;
  end if;
  return not pg_temp.is_unique(c) or pg_temp.stays_unique(t, c, rule);
end $$;

-- The guess, or another rule that fits. If there is none, the rule is null.
create function pg_temp.fitted(t mask_tables, c mask_columns, guess text[]) returns text[]
  language plpgsql as $$
declare
  other text;
begin
  if guess[1] = 'keep' or pg_temp.fits(t, c, guess[1]) then
    return guess;
  elsif guess[1] = 'pick' then
    return '{keep, one of a list of values}';
  end if;
  foreach other in array '{scramble, hash, empty}'::text[] loop
    if pg_temp.fits(t, c, other) then
      return array[other, guess[2] || '; this rule satisfies the constraints'];
    end if;
  end loop;
  return array[null, guess[2]];
end $$;

-- The lines that would take each of a column's decisions the other way.
create function pg_temp.alternatives(t mask_tables, c mask_columns, marks text) returns text
  language plpgsql as $$
declare
  masking text;
begin
  if marks like '%(kept)%' then
    foreach masking in array '{pick, hash, scramble, empty, = EXPRESSION}'::text[] loop
      exit when masking like '=%' or pg_temp.fits(t, c, masking);
    end loop;
  end if;
  return concat('. To mask them: ' || pg_temp.written(c.attname) || ': ' || masking,
    case when marks like '%(masked)%' then format('. To keep them: %s: keep',
      pg_temp.written(c.attname)) end);
end $$;

create temp table mask_references as
  select conrelid, conkey, confrelid, confkey from pg_constraint where contype = 'f';

-- Add a table's references without a foreign key (data_model.sql), if the key's rule suits them.
create procedure pg_temp.find_references(t mask_tables) language plpgsql as $$
begin
  truncate model_sample, model_columns, model_facts;
  call pg_temp.model_find_references(array[t.id]);
  insert into mask_references select distinct on (numbers) t.id, numbers, parent, array[k.attnum]
    from model_facts join mask_columns c on (c.id, c.attnum) = (t.id, numbers[1])
    join mask_columns k on (k.id, k.attname) = (parent, parent_key)
    join mask_guesses g on (g.id, g.attnum) = (k.id, k.attnum)
    where case when grade = 'strong' and least(c.width, 30) = least(k.width, 30)
      then pg_temp.fits(t, c, rule) end
    order by numbers, naming desc, size desc, parent;
exception when insufficient_privilege then null;
end $$;

-- They matter only if the key has a rule of its own, and that masks it.
create procedure pg_temp.find_all_references() language plpgsql as $$
declare
  t mask_tables;
begin
  call pg_temp.model_list_parents('{}');
  delete from model_parents p where not exists (select from mask_guesses
    join mask_columns using (id, attnum) where (id, attname) = (p.rel, p.key) and rule <> 'keep'
    and not exists (select from mask_references where conrelid = id and attnum = any (conkey)));
  update model_parents set is_given = true;
  for t in select * from mask_tables where bytes > 0 and exists (table model_parents) loop
    call pg_temp.find_references(t);
    commit;
  end loop;
end $$;

-- A decision takes the place of the reason. A column gets that of the same column in other schemas,
-- so that tenants can still share a section. A kept value matters most, and its mark sorts first.
create procedure pg_temp.show_marks() language sql as $$
  update mask_guesses g set why = coalesce(shared.decision, why), examples = shared.examples from (
    select id, attnum, min(decision collate "C") over same as decision,
      min(examples collate "C") over same as examples
    from mask_guesses join mask_columns using (id, attnum) join mask_tables using (id)
    window same as (partition by relname, attname, rule)) shared
  where (g.id, g.attnum) = (shared.id, shared.attnum)
    and (shared.decision is not null or shared.examples is not null)
$$;

create procedure pg_temp.guess_all() language plpgsql as $$
declare
  t mask_tables;
  samples jsonb;
  may_be_seeded bool;
begin
  perform set_config('pagefs.mask_key', 'draft', false), set_config('DateStyle', 'ISO', false);
  call pg_temp.lift_policies();
  call pg_temp.learn_schema();
  call pg_temp.learn_data();
  call pg_temp.find_literals();
  for t in select * from mask_tables where kind <> 'm' loop
    call pg_temp.describe_columns(t);
    samples := pg_temp.sample_columns(t);
    may_be_seeded := pg_temp.may_be_seeded(t);
    insert into mask_guesses select id, attnum, guess[1], guess[2],
        case when marks is not null
          then marks || pg_temp.examples(sample) || pg_temp.alternatives(t, c, marks) end,
        case when guess[1] is null or t.relname = 'settings' then pg_temp.examples(sample) end
      from mask_columns c,
      lateral (select (samples -> attnum::text ->> 'values')::text[],
        (samples -> attnum::text ->> 'occurrences')::int) s (sample, occurrences),
      pg_temp.fitted(t, c, pg_temp.guess(c, t.relname, sample)) guess,
      pg_temp.marks_for(t, c, guess, sample, occurrences, may_be_seeded) marks
      where id = t.id;
    commit;
  end loop;
  analyze mask_guesses;
  call pg_temp.show_marks();
  call pg_temp.find_all_references();
end $$;

-- A reference gets the rule of the column that it refers to in the end. Where their widths differ
-- and a replacement would be cut or too long, only a rule that keeps the length suits all of them.
create temp view mask_inherited as
  with recursive inherited as (
    select id, attnum, rule, why, 0 as steps, (id, attnum)::text as root from mask_guesses
    union select conrelid, conkey[array_position(confkey, attnum)], rule,
      'like the column that it refers to', steps + 1, root
      from inherited join mask_references on confrelid = id and attnum = any (confkey)
      where steps < 8),
  nearest as (
    select distinct on (id, attnum) * from inherited order by id, attnum, steps desc, rule)
  select id, attnum, attname, why, case when rule not in ('keep', 'empty')
      and min(width) over key < least(30, max(coalesce(width, 30)) over key) then 'scramble'
    else rule end as rule
  from nearest join mask_columns using (id, attnum) window key as (partition by root);

-- A copy in lower case follows its original. But a column at either end of a reference has to keep
-- its rule, so then the original follows the copy, if it is free to.
create temp view mask_followers as
  with linked as (
    select conrelid, unnest(conkey) from mask_references
    union select confrelid, unnest(confkey) from mask_references)
  select l.id, choice.*
  from mask_lowercase l join mask_columns c using (id, attnum)
  join mask_columns o on (o.id, o.attnum) = (l.id, l.original), lateral (
    select (l.id, c.attnum) not in (table linked),
      (l.id, o.attnum) not in (table linked) and (pg_temp.is_unique(c) or not pg_temp.is_unique(o))
      and least(o.width, 36) >= least(c.width, 36)
      and (select count(*) = 1 from pg_temp.lowercase_copies(o))
  ) free (copy, original), lateral (
    select c.attnum, o.attnum, 'that column in lower case' where free.copy
    union all select o.attnum, c.attnum, 'that column is this one in lower case, and in a reference'
      where not free.copy and free.original
    union all select c.attnum, null, format('NO LONGER lower(%s), since it is in a reference',
      pg_temp.written(o.attname)) where not free.copy and not free.original
  ) choice (attnum, leader, why);

-- If both are kept, neither has to follow.
create temp view mask_choices as
  with own as materialized (table mask_inherited)
  select c.id, c.attnum, c.attname, coalesce(f.why, c.why) as why,
    case when f.leader is null or (c.rule, l.rule) = ('keep', 'keep') then c.rule
      else format('lower(%s)', pg_temp.written(l.attname)) end as rule
  from own c left join mask_followers f using (id, attnum)
  left join own l on (l.id, l.attnum) = (f.id, f.leader);
