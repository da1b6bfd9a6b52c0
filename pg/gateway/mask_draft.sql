-- A first draft of a mask's rules, from the names and types of columns. No row is read. When in
-- doubt, a column is masked.
with recursive guessed as (
  select id, attnum, case
    when t.name ~* '(migrations?(_lock)?|schema_history|alembic_version|databasechangelog\w*)"?$'
      or t.name ~ '\.(ar_internal_metadata|django_content_type|auth_permission|"SequelizeMeta")$'
      then 'keep'
    when category in ('B', 'E') or typname = 'uuid' and attname !~* 'token|secret|key' then 'keep'
    when category = 'S' then case
      -- One of a list of values, such as a status.
      when exists (select from pg_constraint k where conrelid = id and conkey = array[attnum]
        and contype = 'c' and pg_get_constraintdef(k.oid) like '%= ANY (%')
        or exists (select from pg_partitioned_table where partrelid = id and partstrat = 'l'
        and attnum = any (partattrs)) then 'keep'
      when attname ~* 'mail' and coalesce(width, 30) >= 30 then 'email'
      when attname ~* 'phone|mobile|fax' then 'phone'
      when attname ~* '^((first|last|middle|full|given|family|display|sur)_?)?name$' then 'name'
      else 'hash' end
    when typname in ('uuid', 'bytea') then 'hash'
    when category in ('N', 'D', 'T', 'R') and (attname ~ '(_id|Id|_at|At)$' or attname !~*
      'birth|born|salary|income|phone|card|passport|itude|(^|_)(dob|ssn|pin|zip|lat|lon|lng)($|_)')
      then 'keep'
    else 'empty' end as rule
  from mask_columns c join mask_tables t using (id)),
-- A foreign key gets the rule of the column that it refers to in the end.
inherited as (
  select *, 0 as steps from guessed
  union select conrelid, conkey[array_position(confkey, attnum)], rule, steps + 1
    from inherited join pg_constraint on confrelid = id and attnum = any (confkey)
    where steps < 8),
lines as (
  select id, min(attnum) as place,
    string_agg(quote_ident(attname), ', ' order by attnum) || ': ' || rule as line
  from (select distinct on (id, attnum) * from inherited order by id, attnum, steps desc, rule) r
  join mask_columns using (id, attnum) group by id, rule),
sections as (
  select name, string_agg(line, E'\n' order by place) as body
    from mask_tables join lines using (id) group by name
  union all select 'large objects', '*: empty' where exists (select from pg_largeobject_metadata))

select E'# Rules for a mask, guessed from names and types: review each line. See pagefs-db(8).\n'
  '# COLUMN, ...: keep | empty | hash | email | name | phone | = SQL expression\n'
  '# "*: empty" deletes all rows of a table.\n' ||
  coalesce(string_agg(format(E'\n[%s]\n%s\n', name, body), '' order by name), '') from sections
