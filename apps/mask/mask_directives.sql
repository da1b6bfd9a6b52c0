-- A *directive* is a line in which a mask's author decides about something by its name:
--
--     keep setting app.region       don't empty it (mask_extras.sql); or allow a new column
--     empty comments                empty it without a warning
--     accept public.outbox.body     keep it, whatever the check finds in it
--
-- In a script the line begins with "-- pagefs:". A *finding* is a reason not to hand out the
-- database. It names the directive that would settle it, and never quotes a value.

-- pattern: for a name whose schema has a *, as a regular expression.
create temp table mask_directives (verb text, name text collate "C", pattern text);
create temp table mask_findings (verb text, name text collate "C", why text);

create function pg_temp.directive_pattern(name text) returns text language sql immutable as $$
  select '^' || replace(regexp_replace(part[1], '[^\w*]', '\\\&', 'g'), '*', '[\w"-]*')
    || regexp_replace(part[2], '\W', '\\\&', 'g') || '$'
  from regexp_match(name collate "C", '^([^."]*\*[^."]*)(\..*)') part
$$;

-- Returns whether the line is a directive. A rule for a column named "keep" has a colon.
create function pg_temp.read_directive(content text) returns bool language plpgsql as $$
declare
  parts constant text[] := regexp_match(content,
    '^(keep|empty|accept)\s+((?:"[^"]*"|[^"#:])+)(?:#.*)?$');
begin
  insert into mask_directives select parts[1], name, pg_temp.directive_pattern(name)
    from regexp_matches(parts[2], '(?:"[^"]*"|\([^)]*\)|[^",(])+', 'g') item,
      btrim(item[1], E' \t\r') name;
  return parts is not null;
end $$;

create procedure pg_temp.read_script(script text) language plpgsql as $$
declare
  content text;
begin
  for content in select m[1] from regexp_matches(script, '^[ \t]*-- *pagefs: *(.*)', 'gn') m loop
    if not pg_temp.read_directive(content) then
      raise 'expected keep, empty or accept, and then names, in "-- pagefs: %"', content;
    end if;
  end loop;
end $$;

-- A name as a directive has it.
create function pg_temp.on_one_line(name text) returns text language sql immutable as $$
  select translate(name, E'\n\r', '  ')
$$;

create function pg_temp.has_directive(verbs text[], target text) returns bool
  language sql stable as $$
  select exists (select from mask_directives, pg_temp.on_one_line(target collate "C") given
    where verb = any (verbs) and (given in (name, 'public.' || name) or given ~ pattern))
$$;

-- The directives that would settle the open findings, as many as an error message holds; or "".
create function pg_temp.open_findings(prefix text) returns text language sql as $$
  with open as (
    select verb, why, pg_temp.on_one_line(name) as name, coalesce(sum(octet_length(name) + 2 +
      case when is_first then octet_length(prefix || verb || why) + 6 else 0 end)
      over (order by verb, why, name rows unbounded preceding exclude current row), 0) <= 600
      as is_shown
    from (select *, row_number() over (partition by verb, why order by name) = 1 as is_first
      from (select distinct * from mask_findings) f
      where not pg_temp.has_directive(array[verb, 'accept'], name)) f),
  lines as (
    select format('%s%s %s  # %s', prefix, verb, string_agg(name, ', ' order by name), why) as line
    from open where is_shown group by verb, why)
  select concat_ws(E'\n', (select string_agg(line, E'\n' order by line) from lines),
    (select format('and %s more', count(*)) from open where not is_shown having count(*) > 0))
$$;
