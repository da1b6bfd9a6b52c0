-- Writes a draft's file from the choices of mask_draft.sql: first the open decisions, and then all
-- other rules. A table may have a section in both parts.
create temp view mask_lines as
  select id, min(attnum) as place, format('%s: %s  %s %s',
    string_agg(pg_temp.written(attname), ', ' order by attnum), coalesce(rule, '= EXPRESSION'),
    case when rule not like '=%' or why like 'DECIDE%' then '#' else '--' end, why) as line
  from mask_choices group by id, rule, why;

-- A draft must not leave what it can't mask. So such a table loses its rows, and so do those that
-- refer to it. No one rule suits all the values in a table of settings, either.
create temp view mask_emptied as
  with recursive emptied (id, why) as (
    select id, format('NO RULE FITS %s%s',
      string_agg(pg_temp.written(attname), ', ' order by attnum), min(examples))
      from mask_choices c left join mask_guesses using (id, attnum) where c.rule is null group by id
    union select conrelid, 'it refers to a table for which NO RULE FITS'
      from emptied join pg_constraint on confrelid = id),
  settings (id, why) as (
    select id, 'settings may hold secrets; without them, defaults apply'
      || coalesce(min(examples) filter (where attname <> 'value'), '')
    from mask_tables join mask_columns using (id) join mask_guesses using (id, attnum)
    where relname = 'settings' and not is_referenced and attname in ('name', 'key', 'var', 'value')
    group by id having count(*) = 2)
  select id, min(why collate "C") as why from (table emptied union all table settings) e
  group by id;

-- The rules of an emptied table become comments. These may stay in the file, so they get no values.
create temp view mask_sections as
  select pg_temp.written(nspname) || '.' || pg_temp.written(relname) as name, relname, case
    when e.why is null then body
    else format(E'*: empty  # DECIDE (masked): %s. To keep the rows: complete the rules below\n%s',
      e.why, regexp_replace(regexp_replace(body, '\. Values: .*', '', 'gn'), '^', '# ', 'gn')) end
    as body
  from mask_tables t join (select id, string_agg(line, E'\n' order by place) as body
    from mask_lines group by id) b using (id) left join mask_emptied e using (id);

-- Each word is listed once, with a column that has it.
create temp view mask_kept_words as
  select string_agg(line, E'\n' order by source) as body from (
    select source, format('%s  # DECIDE (kept): found in %s. To mask a word: delete it',
      string_agg(word, ', ' order by word), pg_temp.on_one_line(source)) as line
    from (select word, min(source) as source from mask_shared group by word) w group by source) l;

-- Only the beginning of what may be a secret is shown. The check can't search a table that the role
-- can't read, so "keep" isn't enough for that.
create temp view mask_extra_lines as
  select string_agg(format(E'empty %1$s  # DECIDE (masked): may hold anything%2$s. '
      'To keep them: %3$s %1$s\n', pg_temp.on_one_line(name),
    pg_temp.examples(array(select case when pg_temp.may_be_secret(name)
      then substring(value from '^(?:\w{1,20}=(?!=|$))?.{0,3}') || '...' else value end
      from unnest(texts) value where value <> '')),
    case when texts is null and name like 'table %' then 'accept' else 'keep' end), ''
    order by name) as body
  from mask_extras;

-- Where three or more schemas have the same rules for a table, they share a section.
create temp view mask_parts as
  with each_table as (table mask_sections),
  shared as (
    select distinct on (relname) relname, body from each_table group by relname, body
    having count(*) >= 3 order by relname, count(*) desc, body),
  sections as (
    select name, body from each_table e
      where not exists (select from shared s where (s.relname, s.body) = (e.relname, e.body))
    union all select '*.' || pg_temp.written(relname), body from shared
    union all select 'kept words', body from mask_kept_words where body is not null)
  select name, body like '*: empty%' or line like '%  # DECIDE (%' as is_open,
    format(E'\n[%s]\n%s\n', name, string_agg(line, E'\n' order by place)) as section
  from sections, unnest(string_to_array(body, E'\n')) with ordinality l (line, place)
  group by 1, 2;

create temp view mask_draft as
  select concat(
    E'# Rules for a mask, guessed from names and values: review each line. See pagefs-db(8).\n'
    '# COLUMN, ...: keep | empty | redact | hash | scramble | pick | email | name | phone | = SQL\n'
    '# "lower(COLUMN)" is the masked value of that column, in lower case.\n'
    '# "*: empty" deletes all rows of a table.\n'
    '# "redact" keeps defaults, the names of tables and columns, and the [kept words].\n',
    E'\n# ---- Open decisions ----\n'
    '# The mask is refused while a line is marked DECIDE. Agree with such a line by deleting its\n'
    '# comment, or write the line that the comment offers. The comments quote REAL VALUES.\n'
    '#   (kept)    These values stay unmasked. Is any of them personal?\n'
    '#   (masked)  These values are replaced or removed. Does the application need them?\n'
    || nullif(concat(E'\n' || (table mask_extra_lines),
      string_agg(section, '' order by name) filter (where is_open)), '')
    || E'\n# ---- Other rules ----\n',
    string_agg(section, '' order by name) filter (where not is_open)) from mask_parts;
