-- Returns a finding (cutover_impl.h) if roles couldn't log in after the cut-over, because
-- pg_hba.conf demands SCRAM and they will have an MD5 hash. The parameters are the source's roles
-- with an MD5 hash, the user's passwords by role, and the data directory.
with hashed as (
    select oid, rolname from pg_roles
    where rolcanlogin
        and coalesce($2::jsonb->>rolname ~ '^md5[0-9a-f]{32}$', rolname = any ($1::name[]))),
-- The first line is the follower's own. Of the lines for one address, the first applies.
rules as (
    select distinct on (rolname, type, address, netmask) rolname, line_number - 1 as line,
           auth_method
    from pg_hba_file_rules, hashed h
    where line_number > 1
        and database && array['all', 'sameuser', 'samerole', current_database()::text]
        and user_name && (array['all', rolname::text] || array(
            select '+' || g.rolname from pg_roles g where pg_has_role(h.oid, g.oid, 'member')))
    order by rolname, type, address, netmask, line_number)
select 'passwords',
       format('%s could not log in, since their passwords are MD5 hashes. In %s/pg_hba.conf, '
              'change scram-sha-256 to md5, which accepts both kinds (lines: %s); or give '
              '--passwords FILE', string_agg(distinct quote_ident(rolname), ', '), $3::text,
              string_agg(distinct line::text, ', '))
from rules where auth_method = 'scram-sha-256' having count(*) > 0
