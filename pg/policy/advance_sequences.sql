/* Logical replication leaves sequences behind. Move each one past the values in the subscribed
   tables that draw from it. This is run as a single line. */
do $$
declare
    s record;
    used bigint;
begin
    for s in
        select q.seqrelid::regclass as name, a.attrelid::regclass as rel, a.attname,
               q.seqincrement > 0 as ascends, q.seqmin, q.seqmax
        from (select objid, refobjid, refobjsubid from pg_depend
              where classid = 'pg_class'::regclass and refclassid = classid
              union
              select d.refobjid, adrelid, adnum
              from pg_depend d join pg_attrdef f on f.oid = d.objid
              where classid = 'pg_attrdef'::regclass and refclassid = 'pg_class'::regclass)
             uses (seq, rel, col)
        join pg_sequence q on q.seqrelid = uses.seq
        join pg_attribute a on (a.attrelid, a.attnum) = (uses.rel, uses.col)
        join pg_type t on t.oid = a.atttypid and t.typcategory = 'N'
        where uses.rel in (select srrelid from pg_subscription_rel
                           union
                           select inhparent from pg_inherits)
    loop
        begin
            execute format('select %s(%2$I)::bigint from %3$s where %2$I between $1 and $2',
                           case when s.ascends then 'max' else 'min' end, s.attname, s.rel)
                into used using s.seqmin, s.seqmax;
            execute format('select setval($1, $2) from %s where last_value %s $2',
                           s.name, case when s.ascends then '<=' else '>=' end)
                using s.name, used;
        exception when others then
            raise warning 'sequence % is left behind: %', s.name, sqlerrm;
        end;
    end loop;
end $$
