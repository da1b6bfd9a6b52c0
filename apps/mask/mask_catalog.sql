-- Collects the texts that any client can read in the catalogs, for the check and for a draft.

-- --- extras --------------------------------------------------------------------------------------

-- The rows of mask_extras.sql. texts: null if the role can't read them.
create temp table mask_extras (name text collate "C", texts text[], is_emptied bool);

create function pg_temp.may_be_secret(extra text) returns bool language sql immutable as $$
  select extra ~ '^(setting|server|wrapper) '
$$;

-- Returns whether the extra is to be emptied.
create function pg_temp.note_extra(extra text, reader text) returns bool language plpgsql
  set row_security = off as $$
declare
  is_named constant bool := pg_temp.has_directive('{empty}', extra);
  is_emptied constant bool := is_named or not pg_temp.has_directive('{keep, accept}', extra);
  texts text[];
begin
  begin
    execute format('select array(%s)', reader) into texts;
  exception when insufficient_privilege then null;
  end;
  insert into mask_extras values (extra, array_remove(texts, null), is_emptied);
  insert into mask_warnings
    select 'emptied, since the mask has no line "keep NAME" or "empty NAME" for them', extra
    where is_emptied and not is_named;
  return is_emptied;
end $$;

-- --- definitions ---------------------------------------------------------------------------------

-- The application needs these, so they can't be emptied. catalog, id and part: as
-- pg_identify_object() takes them. is_code: queries depend on the literals in it.
create temp table mask_definitions (catalog oid, id oid, part int, is_code bool,
  content text collate "C");

create function pg_temp.definition_of(catalog regclass, id oid) returns text
  language sql stable as $$
  select case catalog
    when 'pg_class'::regclass then pg_get_viewdef(id)
    when 'pg_rewrite'::regclass then pg_get_ruledef(id)
    when 'pg_proc'::regclass then pg_get_functiondef(id)
    else (select concat(pg_get_expr(polqual, polrelid), pg_get_expr(polwithcheck, polrelid))
      from pg_policy where oid = id) end
$$;

-- Such as "function public.f(integer)". This needs no privileges.
create function pg_temp.object_name(catalog oid, id oid, part int) returns text
  language sql stable as $$
  select coalesce(type || ' ' || identity, 'settings of all roles')
  from (select) one left join pg_identify_object(catalog, nullif(id, 0), part) on true
$$;

-- Printing a view, function or policy locks its tables, so each gets a transaction.
create procedure pg_temp.collect_definitions() language plpgsql as $$
declare
  one record;
begin
  insert into mask_definitions
    select tableoid, oid, 0, true, pg_get_expr(conbin, conrelid) from pg_constraint
      where oid >= 16384 and contype = 'c'
    union all select 'pg_class'::regclass, indexrelid, 0, true,
      concat(pg_get_expr(indpred, indrelid), ' ', pg_get_expr(indexprs, indrelid)) from pg_index
      where indpred is not null or indexprs is not null
    union all select tableoid, oid, 0, true, pg_get_expr(relpartbound, oid) from pg_class
      where relispartition
    union all select d.tableoid, d.oid, 0, attgenerated <> '', pg_get_expr(adbin, adrelid)
      from pg_attrdef d join pg_attribute on (attrelid, attnum) = (adrelid, adnum)
    union all select tableoid, oid, 0, true, pg_get_triggerdef(oid) from pg_trigger
      where not tgisinternal;
  insert into mask_definitions (catalog, id, part, content)
    select tableoid, oid, 0, typdefault from pg_type where typdefault is not null
    union all select tableoid, oid, 0, pg_get_statisticsobjdef(oid) from pg_statistic_ext
    union all select 'pg_type'::regclass, enumtypid, 0, enumlabel::text from pg_enum
    union all select classoid, objoid, objsubid, label from pg_seclabel
    union all select 'pg_authid'::regclass, oid, 0, rolname::text from pg_roles where oid >= 16384
    union all select case setrole when 0 then 'pg_database' else 'pg_authid' end::regclass,
      coalesce(nullif(setrole, 0), setdatabase), 0, item
      from pg_db_role_setting, unnest(setconfig) item where split_part(item, '=', 1) !~ '\.'
      -- The gateway's roles have random names, and only copies of other roles' settings.
      and setrole::regrole::text !~ '^pagefs_[0-9a-f]+$';
  if current_setting('server_version_num')::int >= 150000 then
    insert into mask_definitions
      select 'pg_publication'::regclass, prpubid, 0, false, pg_get_expr(prqual, prrelid)
      from pg_publication_rel where prqual is not null;
  end if;
  for one in
    select tableoid, oid from pg_class
      where oid >= 16384 and relkind in ('v', 'm') and relpersistence <> 't'
    union all select tableoid, oid from pg_rewrite where oid >= 16384 and rulename <> '_RETURN'
    union all select tableoid, oid from pg_proc p
      where oid >= 16384 and prokind in ('f', 'p') and pronamespace <> pg_my_temp_schema()
      and not exists (select from pg_depend
        where (classid, objid, deptype) = (p.tableoid, p.oid, 'e'))
    union all select tableoid, oid from pg_policy
  loop
    begin
      insert into mask_definitions
        values (one.tableoid, one.oid, 0, true, pg_temp.definition_of(one.tableoid, one.oid));
    exception when insufficient_privilege then
      insert into mask_findings
        values ('accept', pg_temp.object_name(one.tableoid, one.oid, 0), 'could not be searched');
    end;
    commit;
  end loop;
end $$;
