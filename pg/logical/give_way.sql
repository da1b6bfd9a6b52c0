-- Makes the follower's reads *give way* to other work on the source. It runs there beside the
-- sessions named pagefs.reader, and terminates them as soon as another session waits for one of
-- them, or when they have waited for a lock for pagefs.patience. It leaves the OIDs of the
-- contended relations in pagefs.wanted. It needs no client, so it also works if the follower
-- stalls.
do $$
declare
    readers int[];
    wanted text;
    awaited text;
    last_free timestamptz := now();
begin
    loop
        readers := array(select pid from pg_stat_activity
                         where application_name = current_setting('pagefs.reader')
                             and usename = session_user order by backend_start);
        exit when readers = '{}';
        select string_agg(distinct concat(relation, ' '), '') filter (where pid <> all (readers)),
               string_agg(distinct concat(relation, ' '), '') filter (where pid = any (readers))
        into wanted, awaited from pg_locks
        where not granted and (pid = any (readers) or pg_blocking_pids(pid) && readers);
        if awaited is null then
            last_free := now();
        elsif now() > last_free + current_setting('pagefs.patience')::interval then
            wanted := coalesce(wanted, awaited);
        end if;
        if wanted is not null then
            perform set_config('pagefs.wanted', wanted, false);
            perform pg_terminate_backend(pid) from unnest(readers) pid;
        end if;
        -- Looking costs more when there are many locks.
        perform pg_sleep(least(0.2, 0.01 + 10 * extract(epoch from clock_timestamp() - now())));
        commit; -- for a new view of the sessions
    end loop;
end $$
