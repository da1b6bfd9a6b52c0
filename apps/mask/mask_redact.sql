-- Implements the masking rule "redact", and applies rules to values inside JSON. Redacting
-- preserves the application's non-personal vocabulary (mask_vocabulary.sql), and replaces any other
-- value by one that the application can still parse.

-- A scrambled value that happens to be vocabulary would equal one that is kept. Going on until it
-- isn't is still a permutation.
create function pg_temp.scramble_outside_vocabulary(value text) returns text
  language plpgsql stable as $$
begin
  for tries in 1..1000 loop
    value := pg_temp.mask_scramble(value);
    exit when not pg_temp.is_vocabulary(value);
  end loop;
  return value;
end $$;

-- A variable gets the same new name in all formulas, and where it is defined.
create function pg_temp.redact_formula(value text) returns text language sql stable as $$
  select string_agg(case when part[1] ~ '^[A-Z].' then pg_temp.mask_scramble(part[1])
    else part[1] end, '' order by place)
  from regexp_matches(value, '[A-Z][A-Z0-9_]*|[^A-Z]+', 'g') with ordinality m (part, place)
$$;

-- The time of day stays. Null if there is no such date.
create function pg_temp.redact_date(value text) returns text language plpgsql stable as $$
declare
  day date;
begin
  day := left(value, 10);
  return to_char(day + pg_temp.mask_days(day), 'YYYY-MM-DD') || substr(value, 11);
exception when data_exception then return null;
end $$;

-- Applications that capitalize titles and logins wouldn't find one that begins with a small letter.
-- A digit suits them, and also those that want lower case.
create function pg_temp.redact_words(value text) returns text language plpgsql stable as $$
declare
  hash constant text := pg_temp.mask_hash(value);
begin
  return case when value ~ '^[a-z]|^[a-z0-9-]+$' then hash
    else translate(left(hash, 1), 'abcdef', '012345') || substr(hash, 2) end;
end $$;

-- width: the most characters that the result may have.
create function pg_temp.mask_redact(given text, width int default null) returns text
  language plpgsql stable as $$
declare
  value constant text collate "C" := given;
  result text;
begin
  if value is null or value = '' or pg_temp.is_vocabulary(value) then
    return value;
  end if;
  result := case
    when value ~ '^\s*(\{\s*["}]|\[)' and pg_temp.as_document(value) is not null
      then pg_temp.mask_json(value::jsonb, 'redact')::text
    when value ~ '^"([^"\\]|\\.)*"$' and pg_temp.as_document('[' || value || ']') is not null
      then pg_temp.mask_json(value::jsonb, 'redact')::text
    when value ~ '^-?\d{1,30}(\.\d{1,30})?$' then pg_temp.scramble_outside_vocabulary(value)
    when value ~ '^\d{4}-\d\d-\d\d([T ][\d:.]{5,18}(Z|[+-][\d:]{2,5})?)?$'
      then pg_temp.redact_date(value)
    when value ~ '^[^@\s]+@[^@\s]+\.\w+$' then pg_temp.mask_email(value)
    when value ~* '^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$'
      then left(pg_temp.keyed(value), 32)::uuid::text
    when pg_temp.is_formula(value) then pg_temp.redact_formula(value) end;
  if length(result) > width and result ~ '^[[{]' then
    result := case when result like '[%' then '[]' else '{}' end;
  end if;
  return case when length(result) <= coalesce(width, length(result)) then result
    else left(pg_temp.redact_words(value), coalesce(width, 20)) end;
end $$;

-- --- JSON ----------------------------------------------------------------------------------------

create function pg_temp.mask_string(value text, rule text) returns text language sql stable as $$
  select case rule
    when 'keep' then value
    when 'redact' then pg_temp.mask_redact(value)
    when 'hash' then pg_temp.mask_hash(value)
    when 'scramble' then pg_temp.mask_scramble(value)
    when 'email' then pg_temp.mask_email(value)
    when 'name' then pg_temp.mask_name(value)
    when 'phone' then pg_temp.mask_phone(value) end
$$;

-- The rule for what is below a key. An id is kept, as it is in a column.
create function pg_temp.rule_below(key text, node jsonb, rule text) returns text
  language sql stable as $$
  select case
    when rule <> 'redact' then rule
    when pg_temp.is_sensitive(key) then 'hash'
    when key ~ '(^id|_id|Id)s?$' and node::text ~ '^\[?(\d{1,8}(, |\]?$))+$' then 'keep'
    else rule end
$$;

-- Apply a rule to each string and number. Keys may be data, too, so they are redacted.
-- paths: the rules for parts of the document, as {"{KEY,KEY}": RULE}; a key that leads to such a
-- part has null. path: the keys that have led to this node; arrays don't count.
create function pg_temp.mask_json(node jsonb, rule text, paths jsonb default '{}',
  path text[] default '{}') returns jsonb language plpgsql stable strict as $$
declare
  kind constant text := jsonb_typeof(node);
begin
  if rule = 'empty' then
    return 'null';
  elsif rule = 'keep' and paths = '{}' or kind in ('boolean', 'null') then
    return node;
  elsif kind = 'string' then
    return to_jsonb(pg_temp.mask_string(node #>> '{}', rule));
  elsif kind = 'number' then
    return case when rule = 'keep' or rule = 'redact' and pg_temp.is_vocabulary(node::text)
      then node else to_jsonb(pg_temp.mask_number(node::numeric)) end;
  elsif kind = 'array' then
    return (select coalesce(jsonb_agg(pg_temp.mask_json(value, rule, paths, path) order by place),
      '[]') from jsonb_array_elements(node) with ordinality e (value, place));
  end if;
  return (select coalesce(jsonb_object_agg(
      case when rule = 'keep' or paths ? below::text then key else pg_temp.mask_redact(key) end,
      pg_temp.mask_json(value,
        coalesce(paths ->> below::text, pg_temp.rule_below(key, value, rule)), paths, below)), '{}')
    from jsonb_each(node), lateral (select path || key) p (below));
end $$;

-- The same for a column's whole value. A default is vocabulary here, too. The type json accepts
-- text that jsonb doesn't, such as \u0000; such a document is emptied.
create function pg_temp.mask_document(value text, rule text, paths jsonb default '{}') returns jsonb
  language plpgsql stable strict as $$
declare
  document jsonb;
begin
  begin
    document := value;
  exception when data_exception then return '{}';
  end;
  return case when rule = 'redact' and paths = '{}' and pg_temp.is_vocabulary(value) then document
    else pg_temp.mask_json(document, rule, paths) end;
end $$;
