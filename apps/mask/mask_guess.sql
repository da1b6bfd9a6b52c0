-- Guesses a column's masking rule from its name, its type and a sample of its distinct values. A
-- guess is {rule, reason}, and never quotes a value. A column of text is left unmasked only if its
-- name and its values agree that it is harmless; in other text, only the application's non-personal
-- vocabulary stays (mask_vocabulary.sql).

-- What data_model.sql has found: the integers that are times, and the texts that are lower() of the
-- column `original` in their row.
create temp table mask_unix_times (id oid, attnum int2, primary key (id, attnum));
create temp table mask_lowercase (id oid, attnum int2, original int2, primary key (id, attnum));

create function pg_temp.lowercase_copies(c mask_columns) returns setof mask_columns
  language sql stable as $$
  select l.* from mask_lowercase join mask_columns l using (id, attnum)
  where id = c.id and original = c.attnum
$$;

-- Null if there are no values.
create function pg_temp.all_match(sample text[], pattern text) returns bool
  language plpgsql immutable as $$
begin
  return (select bool_and(value collate "C" ~ ('^(?:' || pattern || ')$'))
    from unnest(sample) value);
end $$;

create function pg_temp.is_framework_table(name text) returns bool language sql immutable as $$
  select name ~* ('^(_*((diesel_)?schema|django|knex|prisma|sqlx|drizzle|mikro_orm|kysely|gorp|pg)?'
    '_?migrations?(_lock)?|\w*schema_history|alembic_version|databasechangelog\w*|sequelizemeta|'
    '__efmigrationshistory|doctrine_migration_versions|ar_internal_metadata|django_content_type|'
    'auth_permission)$')
$$;

-- Why a text can be kept; or null.
create function pg_temp.why_harmless(c mask_columns, table_name text, sample text[]) returns text
  language plpgsql stable as $$
declare
  is_few constant bool := coalesce(cardinality(sample), 0) <= 100;
begin
  return case
    when exists (select from pg_constraint k where conrelid = c.id and conkey = array[c.attnum]
      and contype = 'c' and pg_get_constraintdef(k.oid) ~ '= ANY \(+(ARRAY|'')')
      or exists (select from pg_partitioned_table where partrelid = c.id and partstrat = 'l'
      and c.attnum = any (partattrs)) then 'one of a list of values'
    when pg_temp.is_personal(c.attname) or pg_temp.is_private_topic(c.attname)
      or pg_temp.is_private_topic(table_name) then null
    when table_name ~* 'migration' and c.attname ~* '^(version|name|migration|filename)$'
      and pg_temp.all_match(sample, '[Vm]?\d{3}[\w.-]*') then 'migration records'
    when pg_temp.all_match(sample,
      'UTC|(Africa|America|Asia|Atlantic|Australia|Etc|Europe|Indian|Pacific|US)/[\w/+-]+')
      or c.attname ~* '(time_?zone|(^|_)tz)$'
      and pg_temp.all_match(sample, '[A-Za-z /_&().''-]*([+-][\d:]{1,5})?') is not false
      then 'time zones'
    when c.attname ~ '((^|_)(type|class|class_name)|Type|Class)$' and is_few
      and pg_temp.all_match(sample, '([a-z]+\.)*([A-Z][A-Za-z]*\d?(::|\\|\.)?)+') then 'class names'
    when pg_temp.has_word(c.attname, 'country|currency|lang|language|locale')
      and pg_temp.all_match(sample, '[A-Za-z]{2,3}([_-][A-Za-z]{2,4})?') is not false then 'codes'
    when is_few and pg_temp.has_word(c.attname, '(type|kind|status|state|stage|role|level|priority|'
      'severity|category|format|mode|method|scheme|action|event|visibility|sharing|scope|rule|plan|'
      'tier|unit|encoding|compression|notification|property|prop_key|field_name|provider)(_code)?$')
      and pg_temp.all_match(sample, '[A-Za-z]+([_:-][A-Za-z]+)*\d{0,3}|\d{1,4}|'
        '(application|audio|image|text|video)/[\w.+-]+') is not false then 'codes'
    when is_few and pg_temp.has_word(c.attname, '(model|flag|cmd|collation|group|propname)s?$')
      and pg_temp.all_match(sample, '[a-z]+([A-Z][a-z]+)*([_,-][a-z0-9]{1,12})*') then 'codes'
    when c.attname ~* '^(name|key|code|codename|(model|role|type)_name)$' and pg_temp.has_word(
      table_name, '(module|permission|feature|flag|role|rule|model|setting|type|statuse|currencie|'
        'countrie|language)s?$')
      and pg_temp.all_match(sample, '[a-z]+([_.:-][a-z]+)*|[A-Z_]+') then 'codes'
    when c.attname ~* 'colou?r' and pg_temp.all_match(sample, '(#?[\dA-Fa-f]{6},?)+') then 'colors'
    when pg_temp.all_match(sample, '[a-z]{2}:\d{1,9}') and not pg_temp.names_people(c.attname, '')
      then 'references with a prefix'
    when pg_temp.all_match(sample, '--- ?(\[\])?\n(- :\w+\n)*') and sample::text like '%- :%'
      then 'lists of symbols' end;
end $$;

-- A name as a file of rules has it, on one line.
create function pg_temp.written(name text) returns text language sql immutable as $$
  select case when strpos(name, E'\n') = 0 then quote_ident(name)
    else 'U&' || replace(replace(quote_ident(name), '\', '\005C'), E'\n', '\000A') end
$$;

-- An empty document takes the place of one that no rule can reach into.
create function pg_temp.guess_serialized(c mask_columns, sample text[]) returns text[]
  language plpgsql stable as $$
begin
  return case
    when pg_temp.all_match(sample, '---\s.*') then array[format(
      $r$= case when %1$s ~ '^---\s+[-[]' then '--- []' when %1$s notnull then '--- {}' end$r$,
      pg_temp.written(c.attname)), 'YAML']
    when pg_temp.all_match(sample, 'a:\d+:\{.*') then array[format(
      $r$= case when %1$s <> '' then 'a:0:{}' else left(%1$s, 0) end$r$,
      pg_temp.written(c.attname)), 'serialized PHP']
    when sample is null and not c.required and c.attname ~* '(settings|options|config|store|info)$'
      then '{empty, may be serialized data}' end;
end $$;

create function pg_temp.guess_text(c mask_columns, table_name text, sample text[], is_unique bool)
  returns text[] language plpgsql stable as $$
declare
  is_sensitive constant bool := pg_temp.is_sensitive(c.attname);
  is_short_key constant bool := is_unique and c.width < 16;
  serialized constant text[] := case when not is_unique and coalesce(c.width, 6) >= 6
    then pg_temp.guess_serialized(c, sample) end;
  is_json constant bool := not is_unique
    and pg_temp.all_match(sample, '\s*(\{\s*["}]|\[\s*[]"{[]).*|\[[\d, .-]+\]|null');
  is_all_vocabulary bool;
  has_vocabulary bool;
begin
  select bool_and(exists (select from mask_vocabulary where word = value collate "C")),
    bool_or(pg_temp.is_vocabulary(value)) into is_all_vocabulary, has_vocabulary
    from unnest(sample) value;
  return case
    when serialized is not null then serialized
    when is_all_vocabulary and not is_sensitive
      and not pg_temp.names_people(c.attname, table_name) then '{redact, vocabulary so far}'
    when is_json and not is_sensitive then '{redact, JSON}'
    when is_json and c.width is null then array[format(
      $r$= coalesce(pg_temp.mask_document(nullif(%1$s, ''), 'hash')::text, left(%1$s, 0))$r$,
      pg_temp.written(c.attname)), 'JSON that is personal or secret, by the name']
    when c.attname ~* 'mail' or pg_temp.all_match(sample, '[^@\s]+@[^@\s]+\.\w+')
      then array[case when c.width < 30 then 'scramble' else 'email' end, 'email addresses']
    when c.attname ~* 'phone|mobile|fax' or pg_temp.all_match(sample, '[+(][\d ()./-]{7,}')
      then '{phone, phone numbers}'
    when is_short_key then '{scramble, too short for a unique hash}'
    when is_sensitive and pg_temp.all_match(sample, '\d{4}-\d\d-\d\d')
      then '{redact, personal dates}'
    when is_sensitive then '{hash, "personal or secret, by the name"}'
    when c.attname ~* '^((first|last|middle|full|given|family|display|sur)_?)?name$'
      and not (is_unique and coalesce(c.width, 30) < 24)
      and not coalesce(sample && '{Anonymous, AnonymousUser}', false)
      and (pg_temp.names_people(c.attname, table_name) or has_vocabulary is not true)
      then case when exists (select from mask_lowercase
          where id = c.id and c.attnum in (attnum, original))
        then '{hash, names that are looked up}' else '{name, names}' end::text[]
    else '{redact, text that may be personal}' end;
end $$;

-- Where a name is also personal, its end decides: password_changed_unix, but created_by_phone.
create function pg_temp.is_unix_time(c mask_columns) returns bool language sql stable as $$
  select exists (select from mask_unix_times where (id, attnum) = (c.id, c.attnum))
    and (not pg_temp.is_personal(c.attname)
      or pg_temp.has_word(c.attname, '(at|unix|time|timestamp|changed|created|updated)$'))
$$;

-- A name such as card_id may be a reference without a foreign key; then its numbers are small.
create function pg_temp.why_identifying(c mask_columns, sample text[]) returns text
  language plpgsql stable as $$
begin
  return case
    when c.category = 'D' or pg_temp.is_unix_time(c) then case
      when c.attname ~* 'birth' or pg_temp.has_word(c.attname, 'born|dob|bday|died|death')
        then 'dates of birth or death'
      when pg_temp.is_personal(c.attname) and c.attname !~ '(_at|At)$'
        and not pg_temp.has_word(c.attname, 'changed|created|updated')
        then 'personal dates, by the name'
      when c.typname = 'date' and not pg_temp.has_word(c.attname, 'created|updated|day|from|start')
        and (select avg((value between '1901' and (current_date - 18 * 365)::text)::int) > 0.7
          and count(*) >= 5 from unnest(sample) value) then 'as old as dates of birth' end
    when c.attname ~ '(_id|Id)$'
      and (c.attname !~* 'national|tax|vat|social|personal|citizen|passport'
      or pg_temp.all_match(sample, '\d{1,5}')) then null
    when pg_temp.is_personal(c.attname) then 'personal numbers, by the name'
    when (select avg((value ~ '^\d{9,19}$')::int) > 0.7 from unnest(sample) value
      where value not in ('0', '-1')) and not pg_temp.has_word(c.attname,
      'id|at|on|time|timestamp|ts|epoch|m|n|date|created|updated|expire|version|\w*size|byte|'
      'amount|total|count|cent|flag|mask') then 'as long as phone or account numbers' end;
end $$;

-- A column has to stay unique, too, if its copy in lower case is.
create function pg_temp.is_unique(c mask_columns) returns bool language sql stable as $$
  select exists (select from pg_index,
      (select c.attnum union all select attnum from pg_temp.lowercase_copies(c)) a
    where indrelid = c.id and indisunique
    and (a.attnum = any (indkey) or indexprs::text like format('%%:varattno %s %%', a.attnum)))
$$;

create function pg_temp.guess(c mask_columns, table_name text, sample text[]) returns text[]
  language plpgsql stable as $$
declare
  is_unique constant bool := pg_temp.is_unique(c);
  element constant mask_columns := pg_temp.element_of(c);
  why text;
begin
  if pg_temp.is_framework_table(table_name) and c.attname !~* 'mail' then
    return array['keep', 'a framework''s own records'];
  elsif (pg_temp.is_private_topic(c.attname)
    or c.category <> 'B' and pg_temp.is_sensitive(c.attname)) -- not a flag such as phone_verified
    and pg_temp.legal_values(c) is not null then
    return '{pick, personal by the name}';
  elsif c.category in ('B', 'E') then
    return '{keep, one of a list of values}';
  elsif c.category = 'S' then
    why := pg_temp.why_harmless(c, table_name, sample);
    return case when why is null then pg_temp.guess_text(c, table_name, sample, is_unique)
      else array['keep', why] end;
  elsif c.typname in ('json', 'jsonb') then
    return array[case when pg_temp.is_sensitive(c.attname) then 'hash' else 'redact' end, 'JSON'];
  elsif element.category in ('S', 'B', 'E')
    or element.typname in ('int2', 'int4', 'int8', 'uuid', 'json', 'jsonb') then
    return pg_temp.guess(element, table_name, sample);
  elsif c.typname = 'bytea' or c.typname = 'uuid' and c.attname ~* 'token|secret|key' then
    return '{hash, may be secret}';
  elsif c.category not in ('N', 'D', 'T', 'R') and c.typname <> 'uuid' then
    return '{empty, may hold anything}';
  end if;
  why := case when c.typname <> 'uuid' then pg_temp.why_identifying(c, sample) end;
  return case
    when why is null then array['keep', 'ordinary ids, numbers or times']
    when is_unique and c.category = 'D' then array['hash', why]
    when (c.required or is_unique) and pg_temp.expression_for(c, 'scramble') is not null
      then array['scramble', why]
    else array['empty', why] end;
end $$;
