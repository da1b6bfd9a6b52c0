-- Lists the definitions that a follower leaves out (pg/logical/parts.sql), so that a cut-over can
-- copy them. Each row has a name for messages, and idempotent statements that create the
-- definition.
with our_superuser as (select * from pg_roles where rolname = current_setting('pagefs.superuser')),
settings as (
    select concat('role ', coalesce(nullif(setrole, 0)::regrole::text, 'all'),
                  ' in database ' || quote_ident(datname)) as holder, key,
           case when key = 'search_path' and value not in ('', '""') then value
                else quote_literal(case when value = '""' then '' else value end) end as value
    from pg_db_role_setting left join pg_database d on d.oid = setdatabase,
        unnest(setconfig) setting, split_part(setting, '=', 1) key,
        substr(setting, length(key) + 2) value
    where (setrole in (select oid from our_superuser) or (setrole, setdatabase) = (0, 0))
        and (setdatabase = 0 or datname = current_database())
        and key !~ '_libraries$|_tablespaces?$'),
comments (target, comment) as (
    select format('role %I', rolname), shobj_description(oid, 'pg_authid') from pg_roles
    where rolname !~ '^pg_'
    union all
    select format('database %I', datname), shobj_description(oid, 'pg_database') from pg_database
    where datname = current_database()
    union all
    select 'schema public', obj_description(oid, 'pg_namespace') from pg_namespace
    where nspname = 'public'),
-- Privileges on the objects of Postgres and of extensions, where they aren't the initial ones.
objects (class, id, schema, target, owner, acl, plain) as (
    select tableoid, oid, pronamespace, 'routine ' || oid::regprocedure, proowner, proacl,
           acldefault('f', proowner)
    from pg_proc where proacl is not null
    union all
    select tableoid, oid, relnamespace, 'table ' || oid::regclass, relowner, relacl, null
    from pg_class where relacl is not null
    union all
    select tableoid, oid, oid, format('schema %I', nspname), nspowner, nspacl, null
    from pg_namespace where nspacl is not null),
provided as (
    select target, owner, nullif(acl, '{}') as acl,
           nullif(coalesce(initprivs, plain), '{}') as initial
    from objects left join pg_init_privs on (classoid, objoid, objsubid) = (class, id, 0)
    where schema = 'pg_catalog'::regnamespace and id < 16384 or (class, id) in (
        select classid, objid from pg_depend join pg_extension e on e.oid = refobjid
        where deptype = 'e' and extname <> all (string_to_array(
            current_setting('pagefs.excluded_extensions'), ',')))),
held as (select target, owner, a.* from provided, aclexplode(acl) a),
initial as (select target, owner, a.* from provided, aclexplode(initial) a),
privileges as (
    select target, format(case when held.grantor is null then 'revoke %s on %s from %s'
                               else 'grant %s on %s to %s%s' end,
                          privilege_type, target,
                          coalesce(nullif(grantee, 0)::regrole::text, 'public'),
                          case when held.is_grantable then ' with grant option' end) as statement
    from held full join initial using (target, owner, grantee, privilege_type)
    where (held.grantor is null or initial.grantor is null) and grantee <> owner
        and grantee not in (select oid from our_superuser))
select format('the setting %s of %s', key, holder),
       format('alter %s set %I = %s', holder, key, value) from settings
union all
select 'the comment on ' || target, format('comment on %s is %L', target, comment) from comments
union all
select 'the owner of schema public', format('alter schema public owner to %s', nspowner::regrole)
from pg_namespace where nspname = 'public'
union all
select 'a privilege on ' || target, statement from privileges
union all
select format('the membership of %s in %s', member::regrole, roleid::regrole),
       format('grant %s to %s%s', roleid::regrole, member::regrole,
              case when admin_option then ' with admin option' end)
from pg_auth_members, our_superuser s where member = s.oid or roleid = s.oid and rolsuper
