-- Implements the built-in masking rules. Except for "pick", a replacement depends only on the value
-- and the mask's hash key, so equal values stay equal in all columns and across refreshes. The key
-- has a fixed length, and no hash is shown whole, so hashing with the key as a prefix is as good as
-- an HMAC here.
create function pg_temp.keyed(value text) returns text language sql stable as $$
  select encode(sha256(convert_to(current_setting('pagefs.mask_key') || value,
    getdatabaseencoding())), 'hex')
$$;

create function pg_temp.mask_hash(value text) returns text language sql stable as $$
  select case when value = '' then '' else left(pg_temp.keyed(value), 20) end
$$;

create function pg_temp.mask_email(value text) returns text language sql stable as $$
  select case when value = '' then '' else left(pg_temp.keyed(value), 18) || '@example.org' end
$$;

create function pg_temp.mask_name(value text) returns text language plpgsql stable strict as $$
declare
  given constant text[] :=
    '{Ada,Ben,Cleo,Dev,Eva,Finn,Gita,Hugo,Ines,Jon,Kim,Luis,Mia,Noor,Omar,Pia}';
  family constant text[] :=
    '{Abe,Bell,Chen,Diaz,Eze,Fox,Gray,Hill,Ito,Jung,Khan,Lund,Moss,Novak,Ortiz,Park}';
  hash constant text := pg_temp.keyed(value);
  pick constant int := get_byte(decode(hash, 'hex'), 8);
begin
  return case when value = '' then '' else
    concat_ws(' ', given[pick / 16 + 1], family[pick % 16 + 1], left(hash, 16)) end;
end $$;

-- There are too few phone numbers for a hash to keep them unique. So the digits go through a
-- Feistel network, which is a permutation, and punctuation stays. Other text gets a hash.
create function pg_temp.mask_phone(value text) returns text language plpgsql stable strict as $$
declare
  digits text := regexp_replace(value collate "C", '[^0-9]', '', 'g');
  n constant int := length(digits);
  size int;
  rest text;
begin
  if n > 30 or value collate "C" !~ '^[-+0-9 ()./x]*$' then
    return left(pg_temp.keyed(value), least(length(value), 32));
  end if;
  for round in 0..7 loop
    size := (n + round % 2) / 2;
    rest := substr(digits, size + 1);
    digits := rest || right(lpad((('0' || left(digits, size))::int8 +
      ('x' || left(pg_temp.keyed(concat_ws(':', n, round, rest)), 15))::bit(60)::int8)::text,
      19, '0'), size);
  end loop;
  return format(regexp_replace(value collate "C", '[0-9]', '%s', 'g'),
    variadic string_to_array(digits, null));
end $$;

-- The same kind of network, in which a digit stays a digit, and a letter a letter of its case. Each
-- round shifts every other character by a hash of the rest. Characters beyond ASCII become letters.
create function pg_temp.mask_scramble(value text) returns text language plpgsql stable strict as $$
declare
  plain constant text := regexp_replace(value collate "C", '[^\x01-\x7f]', 'x', 'g');
  salt constant text := case when plain <> value collate "C" then value end;
  codes bytea := convert_to(plain, 'SQL_ASCII');
  rest bytea;
  shifts bytea;
  code int;
  base int;
begin
  for round in 0..3 loop
    rest := codes;
    for i in round % 2 .. length(codes) - 1 by 2 loop
      rest := set_byte(rest, i, 0);
    end loop;
    shifts := decode(pg_temp.keyed(concat(round, encode(rest, 'hex'), salt)), 'hex');
    for i in round % 2 .. length(codes) - 1 by 2 loop
      shifts := sha256(shifts);
      code := get_byte(codes, i);
      base := case when code between 48 and 57 then 48 when code between 65 and 90 then 65
        when code between 97 and 122 then 97 end;
      continue when base is null;
      codes := set_byte(codes, i,
        base + (code - base + get_byte(shifts, 0)) % case base when 48 then 10 else 26 end);
    end loop;
  end loop;
  return convert_from(codes, 'SQL_ASCII');
end $$;

-- It is scrambled until it has as many digits, and fits the same integer types. That ends, and is
-- still a permutation, since the cycle leads back to the value.
create function pg_temp.mask_number(value numeric) returns numeric
  language plpgsql stable strict as $$
declare
  limits constant numeric[] := '{1, 32768, 2147483648, 9223372036854775808}';
  digits text := value;
begin
  if value = 0 or digits !~ '\d' or -value = any (limits[2:]) then
    return value;
  end if;
  loop
    digits := pg_temp.mask_scramble(digits);
    exit when digits::numeric::text = digits and digits::numeric <> 0
      and -digits::numeric <> all (limits[2:])
      and width_bucket(abs(digits::numeric), limits) = width_bucket(abs(value), limits);
  end loop;
  return digits;
end $$;

-- The days from a date to another one. That is a permutation, so unique dates stay unique.
create function pg_temp.mask_days(day date) returns int language sql stable as $$
  select case when isfinite(day)
    then pg_temp.mask_number(day - date '1900-01-01')::int - (day - date '1900-01-01') else 0 end
$$;

-- A column like this array's, that has one of its elements; null if it isn't an array.
create function pg_temp.element_of(c mask_columns) returns mask_columns
  language plpgsql stable as $$
declare
  t pg_type;
begin
  if c.category <> 'A' then
    return null;
  end if;
  select e.* into t from pg_type a join pg_type e on e.oid = a.typelem where a.oid = c.type;
  while t.typtype = 'd' loop
    c.modifier := t.typtypmod;
    select * into t from pg_type where oid = t.typbasetype;
  end loop;
  select t.oid, t.typname, t.typcategory into c.type, c.typname, c.category;
  c.width := case when t.typname in ('varchar', 'bpchar') and c.modifier > 4
    then c.modifier - 4 end;
  return c;
end $$;

-- The values of a boolean, an enum, or a text for which a check constraint has a list; or null.
create function pg_temp.legal_values(c mask_columns) returns text[] language sql stable as $$
  select case c.category
    when 'B' then '{false, true}'
    when 'E' then (select array_agg(enumlabel::text) from pg_enum where enumtypid = c.type)
    when 'S' then (select array_agg(distinct replace(literal[1], repeat(chr(39), 2), chr(39)))
      from pg_constraint k,
        substring(pg_get_constraintdef(k.oid) from '= ANY \(+ARRAY\[(.*)\]') list,
        regexp_matches(list, $r$'((?:[^']|'')*)'$r$, 'g') literal
      where conrelid = c.id and conkey = array[c.attnum] and contype = 'c') end
$$;

-- With so few values, any function of the original could be reversed. So the choice is random.
create function pg_temp.pick_expression(c mask_columns) returns text language sql stable as $$
  select format('case when %I is not null then (%L::%s[])[1 + floor(random() * %s)::int] end',
    c.attname, choices, case c.category when 'S' then 'text' else format_type(c.type, null) end,
    cardinality(choices))
  from pg_temp.legal_values(c) choices where choices is not null
$$;

-- The expression for a rule on a single value; null if the rule doesn't fit the type.
create function pg_temp.value_expression(c mask_columns, rule text) returns text
  language sql stable as $$
  select case
    when rule = 'keep' then quote_ident(c.attname)
    when rule like '%=%' then '(' || substr(rule, strpos(rule, '=') + 1) || E'\n)'
    when rule = 'pick' then pg_temp.pick_expression(c)
    when rule = 'empty' then case
      when not c.required then 'null'
      when c.category = 'S' or c.typname in ('bytea', 'tsvector', 'hstore', 'xml') then ''''''
      when c.category in ('N', 'B', 'T') then '''0'''
      when c.category = 'A' or c.typname in ('json', 'jsonb') then '''{}'''
      when c.category = 'D' then '''1970-01-01 00:00Z'''
      when c.category = 'I' then '''0.0.0.0''' end
    when c.typname in ('json', 'jsonb') then format('pg_temp.mask_document(%s, %L)', value, rule)
    when rule = 'redact' and c.category = 'S' then
      format('pg_temp.mask_redact(%s, %L)', value, c.width)
    when rule = 'hash' and c.typname in ('inet', 'cidr') then format(
      $r$regexp_replace('fd' || left(pg_temp.keyed(%s), 30), '(....)(?=.)', '\1:', 'g')::%s$r$,
        value, c.typname)
    when rule = 'hash' and c.typname = 'macaddr' then
      format('left(pg_temp.keyed(%s), 12)::macaddr', value)
    when rule = 'hash' and c.typname in ('date', 'timestamp', 'timestamptz') then
      format('%1$I + make_interval(hours => 24 * pg_temp.mask_days(%1$I::date))', c.attname)
    when rule = 'hash' and c.typname = 'uuid' then
      format('left(pg_temp.keyed(%s), 32)::uuid', value)
    when rule = 'hash' and c.typname = 'bytea' then
      format('decode(left(pg_temp.keyed(%s), 32), ''hex'')', value)
    when rule = 'scramble' and c.typname in ('int2', 'int4', 'int8', 'numeric') then
      format('pg_temp.mask_number(%I)', c.attname)
    when rule = 'scramble' and c.typname in ('date', 'timestamp', 'timestamptz') then
      format('%I - make_interval(days => 1 + get_byte(decode(pg_temp.keyed(%s), ''hex''), 0))',
        c.attname, value)
    when rule in ('hash', 'name') and c.width is not null then
      format('left(pg_temp.mask_%s(%s), %s)', rule, value, c.width)
    when c.category = 'S' then format('pg_temp.mask_%s(%s)', rule, value) end
  from format(case c.typname when 'citext' then 'lower(%I::text)' else '%I::text' end,
    c.attname) value
$$;

-- The expression for a column's rule; null if the rule doesn't fit the type. Inside an array, each
-- element goes by the column's name.
create function pg_temp.expression_for(c mask_columns, rule text) returns text
  language plpgsql stable as $$
declare
  element text;
begin
  if c.category <> 'A' or rule ~ '^(keep|empty|=)' then
    return pg_temp.value_expression(c, rule);
  end if;
  element := pg_temp.value_expression(pg_temp.element_of(c), rule);
  return case when element is not null then format(
    'case when %1$I is not null then array(select %2$s from unnest(%1$I) element (%1$I))::%3$s end',
    c.attname, element, format_type(c.type, -1)) end;
end $$;
