-- Lists the objects that are outside the databases, so pg_dump leaves them out. The columns are:
-- the kind and the name with a tab between them, a definition for people, and the hash of a
-- password, which is compared but never shown.
-- $1: only this database with its settings; or null.
with settings as (
    select setrole, setdatabase, setting
    from pg_db_role_setting, unnest(setconfig) setting),
objects (kind, name, definition, secret) as (
    select 'ROLE', rolname::text, concat_ws(E'\n',
               concat_ws(' ', 'CREATE ROLE ' || quote_ident(rolname),
                   case when rolsuper then 'SUPERUSER' end,
                   case when not rolinherit then 'NOINHERIT' end,
                   case when rolcreaterole then 'CREATEROLE' end,
                   case when rolcreatedb then 'CREATEDB' end,
                   case when rolcanlogin then 'LOGIN' end,
                   case when rolreplication then 'REPLICATION' end,
                   case when rolbypassrls then 'BYPASSRLS' end,
                   'CONNECTION LIMIT ' || nullif(rolconnlimit, -1),
                   'VALID UNTIL ' || quote_literal(rolvaliduntil),
                   case when rolpassword is not null then 'PASSWORD (hidden)' end),
               -- The options of a membership depend on the version.
               (select string_agg(line, E'\n' order by line) from (
                    select format('member of %s %s', roleid::regrole,
                                  to_jsonb(m) - '{oid, roleid, member, grantor}'::text[])
                    from pg_auth_members m where member = r.oid) memberships (line)),
               (select string_agg('SET ' || setting, E'\n' order by setting) from settings
                where setrole = r.oid and setdatabase = 0),
               'comment: ' || shobj_description(r.oid, 'pg_authid')),
           rolpassword
    from pg_authid r where $1::text is null
    union all
    select 'ROLE', 'ALL', string_agg('SET ' || setting, E'\n' order by setting), null
    from settings where setrole = 0 and setdatabase = 0 and $1 is null having count(*) > 0
    union all
    select 'TABLESPACE', spcname, concat_ws(E'\n',
               'owner: ' || spcowner::regrole, 'options: ' || spcoptions::text,
               'privileges: ' || array(select a::text from unnest(coalesce(
                   spcacl, acldefault('t', spcowner))) a order by 1)::text,
               'comment: ' || shobj_description(oid, 'pg_tablespace')), null
    from pg_tablespace where $1 is null
    union all
    select 'DATABASE', datname, concat_ws(E'\n',
               'owner: ' || datdba::regrole,
               format('encoding and locale: %s %s %s', pg_encoding_to_char(encoding), datcollate,
                      datctype),
               'tablespace: ' || (select spcname from pg_tablespace where oid = dattablespace),
               'connection limit: ' || nullif(datconnlimit, -1),
               case when not datallowconn then 'allows no connections' end,
               case when datistemplate then 'is a template' end,
               'privileges: ' || array(select a::text from unnest(coalesce(
                   datacl, acldefault('d', datdba))) a order by 1)::text,
               (select string_agg(line, E'\n' order by line) from (
                    select concat('for ' || nullif(setrole, 0)::regrole || ': ', 'SET ', setting)
                    from settings where setdatabase = d.oid) own (line)),
               'comment: ' || shobj_description(d.oid, 'pg_database')), null
    from pg_database d where datconnlimit <> -2 and datname = coalesce($1, datname))
select kind || E'\t' || name, definition, secret from objects
order by (kind || E'\t' || name) collate "C"
