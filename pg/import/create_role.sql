-- Returns the statement, if one is needed, that creates the role $1 or makes it a superuser. $1 is
-- a role to which a dump refers, and $2 says whether it must be a superuser.
select case
    when name ~ '^(pg_|(public|none|default|current_user|session_user|)$)' then ''
    when name not in (select rolname from pg_roles) then format('create role %I %s', name, how)
    when $2::bool then format('alter role %I superuser', name) end
from (select $1::text, case when $2::bool or $1::text = 'postgres' then 'superuser' end)
    r (name, how)
