-- Lists the definitions that pg_dump leaves out, or prints only as a part of a larger statement.
-- Each row is an object of its own, with the columns of our_objects (schema_compare.sql). It is
-- appended to table_parts.sql. If the follower has a later major version, definitions that can't
-- exist in the source's version are left out.
, versions as (
    select coalesce(nullif(current_setting('pagefs.source_version', true), '')::int, own) as source,
           coalesce(nullif(current_setting('pagefs.follower_version', true), '')::int, own)
               as follower
    from (select current_setting('server_version_num')::int / 10000) server (own)),
roles as (
    select *, quote_ident(rolname) as name,
           concat(case when rolcanlogin then ' login' end,
                  case when not rolinherit then ' noinherit' end,
                  case when rolbypassrls then ' bypassrls' end,
                  case when rolsuper then ' superuser' end,
                  case when rolcreatedb then ' createdb' end,
                  case when rolcreaterole then ' createrole' end,
                  case when rolreplication then ' replication' end,
                  ' connection limit ' || nullif(rolconnlimit, -1),
                  ' valid until ' || quote_literal(nullif(rolvaliduntil, 'infinity'))) as attributes
    from pg_roles where rolname !~ '^pg_' and rolname <> current_setting('pagefs.superuser')),
-- Since Postgres 16, a membership has three options, and may have been granted several times.
memberships as (
    select m.name as member, roleid::regrole as role,
           case when bool_or(to_jsonb(a) ? 'set_option')
                    then format(' with admin %s, inherit %s, set %s', bool_or(admin_option)::text,
                                bool_or((to_jsonb(a)->'inherit_option')::bool)::text,
                                bool_or((to_jsonb(a)->'set_option')::bool)::text)
                when (select follower from versions) >= 16
                    then format(' with admin %s, inherit %s, set true', bool_or(admin_option)::text,
                                bool_or(rolinherit)::text)
                when bool_or(admin_option) then ' with admin option' else '' end as options
    from pg_auth_members a join roles m on m.oid = member
    where pg_get_userbyid(roleid) <> current_setting('pagefs.superuser')
    group by 1, 2),
this_database as (
    select *, format('database %I', datname) as name from pg_database
    where datname = current_database()),
settings as (
    select case when setrole = 0 then format('database %I', datname)
                else concat('role ', r.name, ' in database ' || quote_ident(datname)) end as holder,
           key, case when key = 'search_path' and value not in ('', '""') then value
                     else quote_literal(case when value = '""' then '' else value end) end as value
    from pg_db_role_setting left join roles r on r.oid = setrole
    left join pg_database d on d.oid = setdatabase and datname = current_database(),
        unnest(setconfig) setting, split_part(setting, '=', 1) key,
        substr(setting, length(key) + 2) value
    where (r.oid is not null or setrole = 0) and (d.oid is not null or setdatabase = 0)
        and (setrole, setdatabase) <> (0, 0) and key !~ '_libraries$|_tablespaces?$'),
acls (prefix, target, acl) as (
    select '', 'on ' || name,
           coalesce(relacl, acldefault(case relkind when 'S' then 's' else 'r' end::"char",
                                       relowner))
    from tables
    union all
    select '', format('(%I) on %s', attname, rel), attacl from columns
    union all
    select '', 'on ' || name, coalesce(datacl, acldefault('d', datdba)) from this_database
    union all
    select '', format('on schema %I', nspname), coalesce(nspacl, acldefault('n', nspowner))
    from schemas where ('pg_namespace'::regclass, oid) not in (table of_extensions)
    union all
    select '', 'on routine ' || oid::regprocedure, coalesce(proacl, acldefault('f', proowner))
    from pg_proc p
    where pronamespace in (select oid from schemas)
        and not exists (select from pg_depend where classid = 'pg_proc'::regclass
                        and objid = p.oid and deptype in ('e', 'i'))
    union all
    select format('alter default privileges for role %s in schema %I ', defaclrole::regrole,
                  nspname),
           'on ' || case defaclobjtype when 'r' then 'tables' when 'S' then 'sequences'
                                       when 'f' then 'functions' else 'types' end, defaclacl
    from pg_default_acl join schemas n on n.oid = defaclnamespace),
grants as (
    select prefix, target, whom,
           string_agg(distinct format('%sgrant %s %s to %s%s;', prefix, privilege_type,
                                      target, whom,
                                      case when is_grantable then ' with grant option' end), '')
               as statements
    from acls, aclexplode(nullif(acl, '{}')),
        coalesce(nullif(grantee, 0)::regrole::text, 'public') whom
    where privilege_type <> 'MAINTAIN' or (select source from versions) >= 17
    group by 1, 2, 3),
parts (stage, kind, name, rel, definition, creation, removal) as (
    select 0, 'ROLE', name, null, '', 'create role ' || name, 'drop role ' || name from roles
    union all
    select 4, 'ROLE ATTRIBUTES', name, null, attributes, 'alter role ' || name || attributes,
           format('alter role %s nologin inherit nobypassrls nosuperuser nocreatedb nocreaterole '
                  'noreplication connection limit -1 valid until ''infinity''', name)
    from roles where attributes <> ''
    union all
    select 4, 'MEMBERSHIP', format('of %s in %s', member, role), null, options,
           format('grant %s to %s%s', role, member, options),
           format('revoke %s from %s', role, member)
    from memberships
    union all
    select 1, 'OWNER OF DATABASE', quote_ident(datname), null, datdba::regrole::text,
           format('alter %s owner to %s', name, datdba::regrole), null
    from this_database
    union all
    select 4, 'CONNECTION LIMIT', 'of ' || name, null, datconnlimit::text,
           format('alter %s connection limit %s', name, datconnlimit),
           format('alter %s connection limit -1', name)
    from this_database where datconnlimit >= 0
    union all
    select 4, 'SETTING', format('%s of %s', key, holder), null, value,
           format('alter %s set %I = %s', holder, key, value),
               format('alter %s reset %I', holder, key)
    from settings
    union all
    select 4, 'PRIVILEGES', format('%s%s for %s', prefix, target, whom), null, statements,
           statements,
           format('%srevoke all %s from %s', prefix, target, whom)
    from grants
    union all
    select 2, * from table_parts
    union all
    select 3, 'NOT NULL NAME', name, rel, conname::text, -- since Postgres 18
           format('select pg_temp.name_not_null(%L, %L, %L)', rel, attname, conname), null
    from columns join pg_constraint on (conrelid, conkey[1]) = (attrelid, attnum)
    where contype = 'n' and (select source from versions) >= 18
    union all
    select 2, 'CHECK', format('%I on %s', conname, name), name, condition,
           format('%s add constraint %I %s', alter_table, conname, condition),
           format('select pg_temp.drop_check(%L, %L)', name, conname)
    from tables t join pg_constraint k on conrelid = t.oid and contype = 'c',
        pg_get_constraintdef(k.oid) condition
    -- A child gets the others from its parent, but a partition needs them before it is attached.
    where conislocal or relispartition
    union all
    select 3, 'VALIDATION', format('of %I on %s', conname, name), name, '',
           format('%s validate constraint %I', alter_table, conname),
           format('select pg_temp.drop_check(%L, %L)', name, conname)
    from tables t join pg_constraint k on conrelid = t.oid and contype = 'c'
    where not conislocal and not relispartition and convalidated
        and exists (select from pg_inherits join pg_constraint p on p.conrelid = inhparent
                    where inhrelid = t.oid and p.conname = k.conname and not p.convalidated)
    union all
    select 4, 'PARTITION', name, name, inhparent::regclass || bound,
           format('alter table %s attach partition %s %s', inhparent::regclass, name, bound),
           format('alter table %s detach partition %s', inhparent::regclass, name)
    from tables t join pg_inherits on inhrelid = t.oid, pg_get_expr(relpartbound, t.oid) bound
    where relispartition
    union all
    select 6, 'CONTENTS', name, name, '', 'refresh materialized view ' || name,
           format('refresh materialized view %s with no data', name)
    from tables where relkind = 'm' and relispopulated)
table parts
