-- Reads a mask's rules, which pagefs-db(8) describes:
--
--     # a comment
--     [public.people]
--     id, created_at: keep
--     born: = date_trunc('year', born)
--     lower_login: lower(login)
--     profile: redact
--     profile.contact.mail: email
--     [kept words]
--     wikitext, utf-8
--     keep comments

-- target: a table or a column, named as in mask_tables and mask_columns.
create temp table mask_rules (target text collate "C" primary key, rule text, line int);

-- The rules of sections such as [tenant_*.people]. attname is null for a whole table.
create temp table mask_patterns (schemas text, relname name, attname name, rule text, line int);

-- The rules for parts of JSON documents. section: as section_name() gives it.
create temp table mask_paths (section text, attname name, path text[], rule text, line int);

-- A section's schemas, for LIKE; null if it names only one.
create function pg_temp.schema_pattern(section text) returns text language sql immutable as $$
  select translate(replace(substring(section from '^([\w*-]*\*[\w*-]*)\.'), '_', '\_'), '*', '%')
$$;

create function pg_temp.table_pattern(section text) returns text language sql immutable as $$
  select array_to_string(parse_ident(substring(section from '\.(.*)')), '.')
$$;

-- A name with a line break is written as in SQL: U&"one\000Atwo".
create function pg_temp.with_line_breaks(content text) returns text language plpgsql as $$
declare
  quoted text;
begin
  for quoted in select m[1] from regexp_matches(content, 'U&((?:"[^"]*")+)', 'g') m loop
    continue when strpos(quoted, '\000A') = 0;
    content := replace(content, 'U&' || quoted,
      replace(replace(quoted, '\000A', E'\n'), '\005C', '\'));
  end loop;
  return content;
end $$;

create function pg_temp.section_name(given text) returns text language plpgsql as $$
declare
  parts text[];
begin
  if given in ('large objects', 'kept words') or pg_temp.schema_pattern(given) is not null then
    return given;
  end if;
  parts := parse_ident(given);
  if cardinality(parts) > 2 then
    raise 'expected [SCHEMA.TABLE]';
  end if;
  return format('%I.%I',
    variadic case cardinality(parts) when 1 then 'public'::text || parts else parts end);
end $$;

create procedure pg_temp.read_words(content text) language plpgsql as $$
declare
  words constant text[] := regexp_split_to_array(rtrim(split_part(content, '#', 1)), '\s*,\s*');
begin
  insert into mask_vocabulary select unnest(words) on conflict do nothing;
end $$;

-- name: a column and the keys of a path in it; null for the whole table.
create procedure pg_temp.add_rule(section text, name text[], rule text, number int)
  language plpgsql as $$
declare
  schemas constant text := pg_temp.schema_pattern(section);
begin
  if section = 'large objects' and name is null then
    insert into mask_directives values (rule, section);
  elsif cardinality(name) > 1 and rule like '%=%' then
    raise 'an expression is for a whole column, not for a part of a document';
  elsif cardinality(name) > 1 and rule ~ '^(lower\(|pick)' then
    raise '% is for a whole column, not for a part of a document', rule;
  elsif cardinality(name) > 1 then
    insert into mask_paths values (section, name[1], name[2:], rule, number);
  elsif schemas is null then
    insert into mask_rules values (concat_ws('.', section, quote_ident(name[1])), rule, number);
  else
    insert into mask_patterns
      values (schemas, pg_temp.table_pattern(section), name[1], rule, number);
  end if;
end $$;

create procedure pg_temp.read_rule(section text, content text, number int) language plpgsql as $$
declare
  parts constant text[] := regexp_match(content, '^((?:"[^"]*"|[^":])+):\s*(.*)$');
  leader constant text := substring(parts[2] from '^lower\(((?:"[^"]*"|[^".)])+)\)\s*(?:#|$)');
  rule constant text := case when parts[2] ~ '^(?:keep\s*)?=\s*\S' then parts[2]
    when leader is not null then format('lower(%I)', (parse_ident(leader))[1])
    else rtrim(split_part(parts[2], '#', 1), E' \t') end;
  name text[];
begin
  if section is null then
    raise 'expected [SCHEMA.TABLE]';
  elsif concat(rule) !~ '^(?:keep|empty|redact|hash|scramble|pick|email|name|phone)$'
    and concat(rule) !~ '^(?:keep\s*)?=\s*\S' and leader is null then
    raise 'expected COLUMN, ...: and then keep, empty, redact, hash, scramble, pick, email, name, '
      'phone, lower(COLUMN) or = EXPRESSION';
  elsif trim(parts[1]) <> '*' then
    for name in select parse_ident(m[1]) from regexp_matches(parts[1], '(?:"[^"]*"|[^",])+', 'g') m
    loop
      call pg_temp.add_rule(section, name, rule, number);
    end loop;
  elsif rule <> 'empty' and (rule, section) <> ('keep', 'large objects') then
    raise 'a whole table can only be emptied: name its columns, so that new ones are noticed';
  else
    call pg_temp.add_rule(section, null, rule, number);
  end if;
end $$;

-- See mask_marks.sql. The lines aren't quoted, since they have sample values.
create procedure pg_temp.refuse_marks(file text) language plpgsql as $$
declare
  numbers constant text[] := array(select number
    from unnest(string_to_array(file, E'\n')) with ordinality l (content, number)
    where content !~ '^\s*#' and content ~ '(#|--).*\mDECIDE\M' order by number);
begin
  if numbers <> '{}' then
    raise 'these lines are still marked DECIDE: %. In each, delete the comment if you agree with '
      'the line, or write the line that the comment offers', pg_temp.some_of(numbers);
  end if;
end $$;

create procedure pg_temp.read_rules(file text) language plpgsql as $$
declare
  section text;
  content text;
  number int := 0;
begin
  foreach content in array string_to_array(file, E'\n') loop
    number := number + 1;
    content := trim(content, E' \t\r');
    continue when content ~ '^(#|$)';
    if content like '%U&"%' then
      content := pg_temp.with_line_breaks(content);
    end if;
    continue when content ~ '^(keep|empty|accept)\s' and pg_temp.read_directive(content);
    if content like '[%]' then
      section := pg_temp.section_name(substr(content, 2, length(content) - 2));
    elsif section = 'kept words' then
      call pg_temp.read_words(content);
    else
      call pg_temp.read_rule(section, content, number);
    end if;
  end loop;
  analyze mask_rules;
exception
  when unique_violation then raise 'line %: a column or table already has a rule', number;
  when others then raise 'line %: %', number, sqlerrm;
end $$;

-- A table's own section wins over a pattern.
create procedure pg_temp.expand_patterns() language plpgsql as $$
declare
  wrong record;
begin
  analyze mask_patterns;
  create temp table mask_matches as
    select t.id, coalesce(c.name, t.name) as target, p.*
    from mask_patterns p join mask_tables t on t.relname = p.relname and nspname ilike schemas
    left join mask_columns c on (c.id, c.attname) = (t.id, p.attname)
    where p.attname is null or c.id is not null;
  create index on mask_matches (id);
  analyze mask_matches;
  insert into mask_warnings
    select 'rules that match no table or stored column',
      format('%s (line %s)', concat_ws('.', relname, attname), line)
    from (select relname, attname, line from mask_patterns
      except select relname, attname, line from mask_matches) unused;
  delete from mask_matches where target in (select target from mask_rules);
  delete from mask_matches where attname is null
    and id in (select id from mask_columns join mask_rules on target = name);
  for wrong in select target, max(line) from mask_matches group by 1 having count(*) > 1 loop
    raise 'line %: % already has a rule', wrong.max, wrong.target;
  end loop;
  insert into mask_rules select target, rule, line from mask_matches;
  analyze mask_rules;
end $$;

create procedure pg_temp.make_plan() language plpgsql as $$
begin
  insert into mask_plan select c.*, rule, line, pg_temp.expression_for(c, rule)
    from mask_columns c left join mask_rules on target = c.name
    where not exists (select from mask_tables t join mask_rules on target = t.name
      where t.id = c.id);
  analyze mask_plan;
end $$;

-- The paths of each column, as mask_json() takes them. A table's own section wins over a pattern.
create temp view mask_documents as
  with matches as (
    select c.name, p.*, section = t.name as is_own
    from mask_paths p join mask_tables t on section = t.name or t.relname = case
      when nspname ilike pg_temp.schema_pattern(section) then pg_temp.table_pattern(section) end
    join mask_columns c on (c.id, c.attname) = (t.id, p.attname))
  select name, min(line) as line, array_agg(distinct attname || ' ' || line) as used,
    jsonb_object_agg(path[:depth]::text, case when depth = cardinality(path) then rule end
      order by depth = cardinality(path), is_own, line) as paths
  from matches, generate_series(1, cardinality(path)) depth group by name;

-- A column that is kept in part counts as masked, and is searched like one that is kept.
create procedure pg_temp.plan_paths() language plpgsql as $$
declare
  wrong record;
begin
  for wrong in select d.line, name from mask_documents d join mask_plan using (name)
    where typname not in ('json', 'jsonb') or rule = 'empty' or rule like '%=%' order by d.line
  loop
    raise 'line %: a path needs a column of type json or jsonb whose own rule isn''t empty or an '
      'expression, which % isn''t', wrong.line, wrong.name;
  end loop;
  update mask_plan p
    set expression = format('pg_temp.mask_document(%I::text, %L, %L)', attname, rule, paths),
      rule = case rule when 'keep' then 'keep in part' else rule end
    from mask_documents d where d.name = p.name and rule is not null;
  insert into mask_warnings
    select 'rules that match no table or stored column', format('%I (line %s)', attname, line)
    from mask_paths where attname || ' ' || line not in (select unnest(used) from mask_documents);
end $$;

-- The rule lower(COLUMN) repeats that column's expression. In a row where the two differed in more
-- than case, it is a hash, so that NULL, '' and unique values stay so.
create procedure pg_temp.plan_lowercase() language plpgsql as $$
declare
  one record;
begin
  for one in select c.name, c.attname, c.line, o.attname as leader, o.expression,
      pg_temp.expression_for(m, 'hash') as hash
    from mask_plan c join mask_columns m using (id, attnum)
    left join mask_plan o on o.id = c.id and c.rule = format('lower(%I)', o.attname)
      and (c.category, o.category) = ('S', 'S') and concat(o.rule) not like 'lower(%'
    where c.rule like 'lower(%' order by c.line
  loop
    if one.leader is null then
      raise 'line %: for lower(), % must be a text, and name a text in its table that has another '
        'kind of rule', one.line, one.name;
    end if;
    update mask_plan set expression = format(
      'case when lower(%I::text collate "default") = lower(%I::text collate "default") '
      'then lower((%s)::text collate "default") else %s end',
      one.attname, one.leader, one.expression, one.hash) where name = one.name;
  end loop;
end $$;

create temp view mask_unused as
  select * from mask_rules where target in (
    select target from mask_rules
    except select name from mask_columns except select name from mask_tables);

create procedure pg_temp.check_rules() language plpgsql as $$
declare
  missing constant text[] :=
    array(select name from mask_plan where rule is null order by id, attnum);
  wrong record;
begin
  if missing <> '{}' then
    raise 'there is no rule for %. `pagefs db draft-mask` suggests rules, and `pagefs db mask` '
      'sets them', pg_temp.some_of(missing);
  end if;
  for wrong in select * from mask_plan where expression is null order by line loop
    raise 'line %: "%" doesn''t fit %, of type %: use = EXPRESSION', wrong.line, wrong.rule,
      wrong.name, wrong.typname;
  end loop;
  -- A rule may outlive its column. But one for data that exists must not be ignored.
  for wrong in select line, target from mask_unused, parse_ident(target, false) part,
    pg_class c join pg_namespace n on n.oid = relnamespace
    where rule <> 'keep' and (nspname, relname) = (part[1], part[2]) and (part[3] is null or
      exists (select from pg_attribute where attrelid = c.oid and attname = part[3])) order by line
  loop
    raise 'line %: rules can''t mask %, since they don''t apply to single partitions, generated '
      'columns, views, foreign tables or the tables of extensions: remove the rule, and mask '
      'the source of the data', wrong.line, wrong.target;
  end loop;
  insert into mask_warnings
    select 'rules that match no table or stored column', target from mask_unused;
end $$;
