-- Creates the event triggers of --event-trigger. They write each DDL statement to the WAL as a
-- message, and swallow all errors. This is a template for format(), whose arguments are the
-- follower's name and the query for table shapes.
create schema %1$I;
grant usage on schema %1$I to public;

-- Any role can write a message, so ours begin with a secret. Unlike a table, a materialized view is
-- neither read by other roles' pg_dump nor sent to the subscribers of a publication FOR ALL TABLES.
create materialized view %1$I.secret as select gen_random_uuid()::text as word;

create function %1$I.emit(tag text, role_name text, path text, context text) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off
set DateStyle = ISO set IntervalStyle = postgres set TimeZone = UTC set extra_float_digits = 3
set bytea_output = hex set lc_monetary = 'C' as $emit$
declare
    is_replayable bool := strpos(context, chr(10)) = 0 and tag ~ (
        '^((CREATE|ALTER|DROP) (TABLE|INDEX|VIEW|SEQUENCE|TYPE|DOMAIN|FUNCTION|PROCEDURE|TRIGGER'
        '|POLICY|SCHEMA)|COMMENT|GRANT|REVOKE)$');
    is_lasting bool;
    changed oid[];
begin
    if tag ~ '^DROP' then
        select bool_or(not is_temporary), is_replayable and not bool_or(is_temporary)
        into is_lasting, is_replayable from pg_event_trigger_dropped_objects() where original;
    else
        with recursive tree (rel) as (
            select objid from pg_event_trigger_ddl_commands() where classid = 'pg_class'::regclass
            union select inhrelid from pg_inherits join tree on inhparent = rel)
        select bool_or(concat(object_identity) !~ '(^| )pg_temp[.]'), array(table tree)
        into is_lasting, changed from pg_event_trigger_ddl_commands();
    end if;
    if is_lasting and tag !~ '^REFRESH' then
        perform pg_logical_emit_message(true, %1$L, word || jsonb_strip_nulls(jsonb_build_object(
            'tag', tag, 'role', role_name, 'path', coalesce(nullif(path, ''), '""'),
            'sql', case when is_replayable then current_query() end,
            'shapes', (select jsonb_agg(shape) from (%2$s) s where s.oid = any (changed))))::text)
        from %1$I.secret;
    end if;
end $emit$;
grant execute on function %1$I.emit to public;

create function %1$I.on_ddl() returns event_trigger language plpgsql as $$
declare
    context pg_catalog.text;
begin
    get diagnostics context = pg_context;
    if pg_catalog.starts_with(tg_tag, 'DROP') = pg_catalog.texteq(tg_event, 'sql_drop') then
        perform %1$I.emit(tg_tag, current_user, pg_catalog.current_setting('search_path'), context);
    end if;
exception when others then
    null; -- the follower finds the change by comparing the schemas
end $$;

create event trigger %1$s_end on ddl_command_end execute function %1$I.on_ddl();
create event trigger %1$s_drop on sql_drop execute function %1$I.on_ddl();
alter event trigger %1$s_end enable always;
alter event trigger %1$s_drop enable always;
