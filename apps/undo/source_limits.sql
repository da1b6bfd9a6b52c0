-- Lists the repairs that an undo can't make on a follower's source because the current role lacks
-- privileges, each with the statement that would allow the repair.
SELECT * FROM (VALUES
    ('changed keys that other rows refer to, and rows that refer to each other in a cycle',
     pg_temp.undo_missing_grant('replica')),
    ('--batch, --counter, and equal rows in tables without a primary key',
     pg_temp.undo_missing_grant('marks'))) v(repair, statement)
WHERE statement IS NOT NULL
UNION ALL
SELECT format('the tables of %I, such as %s', rolname, min(c.oid::regclass::text)),
    CASE WHEN rolsuper
         THEN format('ALTER TABLE %s OWNER TO %I;', min(c.oid::regclass::text), current_user)
         ELSE format('GRANT %I TO %I;', rolname, current_user) END
FROM pg_class c JOIN pg_roles r ON r.oid = relowner
WHERE c.oid >= 16384 AND relkind = 'r' AND relpersistence = 'p' AND
    NOT pg_has_role(relowner, 'USAGE')
GROUP BY rolname, rolsuper
