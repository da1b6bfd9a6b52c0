/* Turn the foreign servers and dblink of one database off, or on again. This is run as a single
   line, and pagefs.foreign_servers says which. */
do $$
declare
    is_on constant boolean := current_setting('pagefs.foreign_servers');
    refusal constant text := 'pagefs: a copy connects only with --foreign-servers';
    off_option constant text := 'service=' || refusal;
    f record;
begin
    /* libpq makes no connection whose service it can't find, and quotes the name. */
    update pg_foreign_server s
    set srvoptions = case when is_on then nullif(array_remove(srvoptions, off_option), '{}')
                          else srvoptions || off_option end
    from pg_foreign_data_wrapper w join pg_proc validator on validator.oid = w.fdwvalidator
    where w.oid = s.srvfdw
      and validator.prosrc in ('postgres_fdw_validator', 'dblink_fdw_validator')
      and is_on = (off_option = any (coalesce(srvoptions, '{}')));

    /* A function fails if one of its settings is invalid, and the error quotes the value. That stops
       dblink, which needs no foreign server, and the wrappers whose options we don't know. */
    for f in
        select p.oid::regprocedure as name
        from pg_proc p
        where p.probin is not null
          and (p.prosrc in ('dblink_connect', 'dblink_record', 'dblink_exec')
               or p.oid in (select fdwhandler from pg_foreign_data_wrapper)
                  and p.prosrc not in ('postgres_fdw_handler', 'file_fdw_handler'))
          and is_on = ('default_tablespace=' || refusal = any (coalesce(p.proconfig, '{}')))
    loop
        execute format('alter function %s %s', f.name,
                       case when is_on then 'reset default_tablespace'
                            else format('set default_tablespace = %L', refusal) end);
    end loop;
end $$
