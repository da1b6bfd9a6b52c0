-- Statements that create a server's roles and memberships, without passwords. A dump names them as
-- owners and in grants, but doesn't create them. $1 is the superuser that exists already.
select concat(
    (select string_agg(format('create role %I %s %s %s;', rolname,
                              case when rolcanlogin then 'login' end,
                              case when not rolinherit then 'noinherit' end,
                              case when rolbypassrls then 'bypassrls' end), '')
     from pg_roles where rolname !~ '^pg_' and rolname <> $1),
    (select string_agg(format('grant %I to %I;', r.rolname, m.rolname), '')
     from pg_auth_members join pg_roles r on r.oid = roleid join pg_roles m on m.oid = member
     where m.rolname !~ '^pg_' and $1 not in (m.rolname, r.rolname)),
    'select')
