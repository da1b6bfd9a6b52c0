-- The built-in rules. A replacement depends only on the value and the key, so equal values stay
-- equal in all columns and across refreshes. The key has a fixed length, and no hash is shown
-- whole, so a prefix is as good as an HMAC here.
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

-- The expression for a column's rule; null if the rule doesn't fit the type.
create function pg_temp.expression_for(c mask_columns, rule text) returns text
  language sql stable as $$
  select case
    when rule = 'keep' then quote_ident(c.attname)
    when rule like '=%' then '(' || substr(rule, 2) || E'\n)'
    when rule = 'empty' then case
      when not c.required then 'null'
      when c.category = 'S' or c.typname in ('bytea', 'tsvector', 'hstore', 'xml') then ''''''
      when c.category in ('N', 'B', 'T') then '''0'''
      when c.category = 'A' or c.typname in ('json', 'jsonb') then '''{}'''
      when c.category = 'D' then '''1970-01-01 00:00Z'''
      when c.category = 'I' then '''0.0.0.0''' end
    when rule = 'hash' and c.typname = 'uuid' then
      format('left(pg_temp.keyed(%s), 32)::uuid', value)
    when rule = 'hash' and c.typname = 'bytea' then
      format('decode(left(pg_temp.keyed(%s), 32), ''hex'')', value)
    when rule in ('hash', 'name') and c.width is not null then
      format('left(pg_temp.mask_%s(%s), %s)', rule, value, c.width)
    when c.category = 'S' then format('pg_temp.mask_%s(%s)', rule, value) end
  from format(case c.typname when 'citext' then 'lower(%I::text)' else '%I::text' end,
    c.attname) value
$$;
