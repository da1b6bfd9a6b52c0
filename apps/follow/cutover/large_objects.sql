-- For each large object: its OID, its length, a checksum, and the statements for its owner,
-- privileges and comment. Only a superuser may read pg_largeobject, so this reads through lo_get(),
-- a MiB at a time.
with recursive pieces (id, upto, hash, has_more) as (
    select oid, 0::int8, ''::bytea, true from pg_largeobject_metadata
    union all
    select id, upto + length(piece), sha256(hash || piece), length(piece) = 1048576
    from pieces, lo_get(id, upto, 1048576) piece where has_more)
select id, upto, hash, concat(
    format('alter large object %s owner to %s;', id, lomowner::regrole),
    case when lomacl is not null
        then format('revoke all on large object %s from %s;', id, lomowner::regrole) end,
    (select string_agg(distinct format('grant %s on large object %s to %s%s;', privilege_type, id,
                                       coalesce(nullif(grantee, 0)::regrole::text, 'public'),
                                       case when is_grantable then ' with grant option' end)
                                collate "C", '')
     from aclexplode(nullif(lomacl, '{}'))),
    format('comment on large object %s is %L', id, obj_description(id, 'pg_largeobject')))
from pieces join pg_largeobject_metadata m on m.oid = id where not has_more
