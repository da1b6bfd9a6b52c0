#!/bin/bash
# tier: integration
# postgres: each version
# long: yes
# Each kind of follower beside one production, under Django's migrations and random DDL, writes,
# a job that truncates, kills, reboots, a slot that is moved, and a failover. A server that nobody
# follows gets the same statements, and must answer alike. A follower that claims to be complete
# must have production's pg_dump. Each step ends with a mistake on production, which is taken back
# whole or not at all.
# SEED=n repeats the choices; STEPS=n makes more.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
need django-admin
seed=${SEED-${SEED_BASE-1}} steps=${STEPS-8}
RANDOM=$seed
diag "SEED=$seed"

production 'wal_level = logical' 'max_slot_wal_keep_size = 1GB' 'wal_keep_size = 64MB'
second=$(free_port) twin=$(free_port)
cp -a "$T/plain/base" "$T/plain/twin" && pg_start "$T/plain/twin" "$twin" archive_mode=off
for server in "$port" "$twin"; do
    sql "$server" "grant create on schema public to app;
        create role admin login superuser password '$secret'; set role app;
        create table post (id int primary key, score int, seen int check (seen <= score + 1e6));
        create table post_tags (post int not null references post on delete cascade,
                                tag int not null, weight int, unique (post, tag));
        insert into post select i, i, 0 from generate_series(1, 1000) i;
        insert into post_tags select id, id % 3, 1 from post where id % 2 = 0;
        create table staging (id serial)"
done
cat >"$T/settings.py" <<END
INSTALLED_APPS = ['django.contrib.' + app for app in
                  'contenttypes auth admin sessions sites flatpages redirects'.split()]
SECRET_KEY = 'none'
DATABASES = {'default': {'ENGINE': 'django.db.backends.postgresql', 'NAME': 'postgres',
                         'USER': 'app'}}
END
django() { PGPORT=$port PYTHONPATH=$T django-admin "$@" --settings settings --skip-checks; }

kinds=(logical trigger streaming archived)
hosts="$secret@127.0.0.1:$port,127.0.0.1:$second/postgres?target_session_attrs=read-write"
use logical && quietly follow --logical "postgresql://app:$hosts" &&
    use trigger && quietly follow --logical --event-trigger "postgresql://admin:$hosts" &&
    use streaming && quietly follow "postgresql://app:$hosts" &&
    use archived && quietly follow "$T/plain/base" --restore-command "cp $T/archive/%f %p" ||
    bail 'no followers'

# Many of these fail, since their table or column doesn't exist.
statement() {
    local t=t$((RANDOM % 3)) u=t$((RANDOM % 4)) c=c$((RANDOM % 3)) d=c$((RANDOM % 4)) n=$RANDOM
    local writes=(
        "insert into $t (id, $c) select i, i % 7 from generate_series($n, $n + 9) i"
        "update $t set $c = $((n % 50)) where id % 3 = $((n % 3))"
        "update $t set id = -id where id % 5 = $((n % 5))"
        "delete from $t where id % 9 = $((n % 9))"
        "create table $t (id int primary key, c0 int, c1 text)"
    ) migrations=(
        "create table $u (id int primary key, c0 int, c1 text) partition by hash (id);
         create table p${n}a partition of $u for values with (modulus 2, remainder 0);
         create table p${n}b partition of $u for values with (modulus 2, remainder 1)"
        "create table $u as table $t" "drop table $u cascade" "truncate $t" "vacuum full $t"
        "alter table $t rename to $u" "alter table $t rename $c to $d"
        "alter table $t add $d int default $n" "alter table $t add $d serial"
        "alter table $t drop $d cascade" "alter table $t alter $c type text"
        "alter table $t alter $c type int8 using $c::int8 + 1"
        "alter table $t alter $c set default $n" "alter table $t alter $c set not null"
        "alter table $t drop constraint ${t}_pkey" "alter table $t add primary key (id)"
        "alter table $t replica identity full" "alter table $t add check (id % 97 <> 0) not valid"
        "create index on $t ($c)" "drop index ${t}_${c}_idx"
        "create view v$n as select $c from $t" "grant select ($c) on $t to public"
    )
    if ((RANDOM % 3)); then
        echo "${writes[RANDOM % ${#writes[@]}]};"
    else
        echo "${migrations[RANDOM % ${#migrations[@]}]};"
    fi
}
play() { "$PGBIN/psql" -p "$1" -U app -X -v VERBOSITY=sqlstate -f "$T/script" 2>&1; }
work() {
    for _ in {1..40}; do statement; done >"$T/script"
    is "$(play "$port")" "$(play "$twin")" 'production answers as it would without followers'
}

reboot() { kill_agent && kill_mount && work && quietly follow; }
crash_source() { kill_source && pg_start "$prod" "$port"; }
truncating_job() {
    local job kind
    echo 'truncate staging restart identity' >"$T/job"
    spawn "$PGBIN/pgbench" -n -p "$port" -U app -R 50 -T 600 -f "$T/job" postgres
    job=$!
    work
    for kind in logical trigger; do
        use "$kind" && ok "... and the $kind follower goes on meanwhile" catches_up
    done
    end_process TERM "$job"
}
move_slot() {
    use logical && quietly pagefs follow --pause "$m" && work &&
        wait_for 60 move_slots "$(jq -r .name "$m.follow/settings")" && quietly follow
}
# The logical followers lose their slots.
fail_over() {
    as_postgres "$PGBIN/pg_basebackup" -p "$port" -D "$T/plain/second" -c fast -NR &&
        pg_start "$T/plain/second" "$second" &&
        wait_for 120 answers "$second" 'select status from pg_stat_wal_receiver' streaming &&
        pg_stop "$prod" && quietly sql "$second" 'select pg_promote()' || bail 'no failover'
    prod=$T/plain/second port=$second
}
is_current() {
    local time
    time=$(now) && archive_all && succeeds_within 15 has_arrived "$time"
}
catches_up() { wait_for 300 is_current; }

posts() { sql "$1" 'table post order by id; table post_tags order by 1, 2' | md5sum; }
# The twin gets the later work, and the mistake only if production keeps it.
undo_like_twin() {
    local n=$((($1 * 2 + RANDOM % 2) % 500)) since xid
    local mistakes=("update post set score = -1 where id % 500 = $n"
        "update post set score = 0 where id % 500 = $n;
         update post_tags set weight = 0 where post % 10 = $((n % 5 * 2))"
        "delete from post where id % 500 = $((n | 1))"
        "delete from post where id % 500 = $((n & ~1))")
    local mistake=${mistakes[$1 % 4]}
    local later="update post set seen = seen + 1 where id % 500 / 2 <> $((n / 2))"
    use "${kinds[RANDOM % 2]}"
    since=$(now) && as_app "$mistake" && catches_up || return
    xid=$(pagefs pg log -H --since "$since" | cut -f2)
    as_app "$later" && sql "$twin" "$later"
    run pagefs undo "$xid" --apply --on "postgresql://admin:$secret@127.0.0.1:$port/postgres"
    if test "$code" != 0; then
        # Only a cascade to the table without a key may be refused.
        [[ $mistake == "${mistakes[3]}" && $err == *'lacks its changes in public.post_tags'* ]] ||
            { echo "$mistake: $err" && return 1; }
        sql "$twin" "$mistake"
    fi
    test "$(posts "$port")" = "$(posts "$twin")"
}

faults=(reboot reboot kill_server kill_mount crash_source)
targets=('auth 0001' '' 'auth 0004' '' 'contenttypes 0001' '' 'sites zero' '')
for ((step = 1; step <= steps; step++)); do
    fault=${faults[RANDOM % ${#faults[@]}]}
    ((step != 1)) || fault=move_slot
    ((step != 2)) || fault=truncating_job
    ((step != steps / 2 + 1)) || fault=fail_over
    use "${kinds[RANDOM % 4]}"
    # shellcheck disable=SC2086 # an application and its migration, or all
    ok "step $step: Django migrates" django migrate ${targets[(step - 1) % ${#targets[@]}]}
    work && "$fault" && work
    for kind in "${kinds[@]}"; do
        use "$kind"
        ok "... and after $fault, the $kind follower equals it" equals_source || bail "SEED=$seed"
    done
    ok '... and a mistake is taken back whole, or refused' undo_like_twin $((seed + step))
done
for kind in "${kinds[@]}"; do
    use "$kind" && quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
done
outputs 'nothing is left on production' '' traces
pg_stop "$T/plain/twin" && pg_stop "$prod"
done_testing
