/* Refreshes the materialized views that have data here, or on the source as pagefs.gaps says. All
   are emptied first. A view that reads another one then fails until that has been refreshed, so
   repeated passes find the order, also if it is hidden in a function. */
do $$
declare
    gaps text := pg_read_file('pagefs.gaps', 0, 1 << 28, true);
    pending text[] := array(
        select name from pg_class c join pg_namespace n on n.oid = relnamespace,
            format('%I.%I', nspname, relname) name
        where relkind = 'm' and (relispopulated or strpos(gaps, E'o\t' || name || E'\t') > 0)
        order by c.oid);
    /* Functions in a view may need the application's search path. */
    path text := coalesce((
        select substr(setting, length('search_path=') + 1)
        from pg_db_role_setting join pg_database d on d.oid = setdatabase, unnest(setconfig) setting
        where setrole = 0 and datname = current_database() and setting ~ '^search_path='), 'public');
    is_wanted bool := coalesce(current_setting('pagefs.refresh_views', true), 'on');
    failed text[];
    view_name text;
    statement text;
begin
    foreach view_name in array pending loop
        execute format('refresh materialized view %s with no data', view_name);
    end loop;
    while is_wanted loop
        failed := '{}';
        foreach view_name in array pending loop
            statement := format('refresh materialized view %s', view_name);
            begin
                set local exit_on_error = off; /* or no error could be caught */
                perform set_config('search_path', path, true);
                execute statement;
                set local search_path = '';
                set local exit_on_error = on;
            exception when others then
                failed := failed || view_name;
            end;
        end loop;
        exit when failed = pending;
        pending := failed;
    end loop;
end $$
