-- Lists the source's objects, other than tables, that the follower doesn't keep equal, such as
-- materialized views and large objects. The result is a JSON array of entries for the file
-- pagefs.gaps (pg/policy/follower_gaps.h).
select coalesce(jsonb_agg(gap), '[]') from (
    select array['o', name, 'a materialized view is refreshed only in copies'] from relations
    where relkind = 'm' and relispopulated
    union all
    select array['o', name, 'the role may not read it'] from relations
    where relkind = 'S' and not is_readable
    union all
    select array['o', 'role ' || quote_ident(rolname),
                 'here it is the superuser, without settings or members']
    from pg_roles r
    where rolname = current_setting('pagefs.superuser')
        and (not rolsuper or not rolcanlogin
             or exists (select from pg_db_role_setting where setrole = r.oid)
             or exists (select from pg_auth_members where roleid = r.oid))
    union all
    (select array['o', 'large objects', 'copied once'] from pg_largeobject_metadata limit 1)
) gaps (gap)
