-- Statements that create the missing ones of the roles in $1, as dump_roles.sed prints them.
select concat(string_agg(format('create role %I;', name), ''), 'select')
from (select distinct (parse_ident(word[1]))[1] as name
      from regexp_matches($1, '((?:"[^"]+")+|[[:alpha:]_][[:alnum:]_$]*)', 'g') word) named
where name !~ '^(pg_|public$|none$)' and name not in (select rolname from pg_roles)
