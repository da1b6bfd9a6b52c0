#!/bin/bash
# tier: full
# sanitizers: yes
# The mount's start gate: what a copy's files are before and after pg_ctl has started its server.
. "$(dirname "$0")/../../production.sh"
make_production
need unshare setpriv

branch() { quietly pagefs branch create "$@" && data=$m/branches/$1/data; }
start() { pg_start "$data" "$second" || bail 'no server'; }
try_start() { # what Postgres prints is in $out
    run as_postgres "$PGBIN/pg_ctl" start -w -D "$data" -o "-p $second $*" </dev/null
    out+=$err
}
role_of() { pagefs pg list -j | jq -r ".servers[] | select(.branch == \"$1\").role"; }

# ---- nothing is written before a start -----------------------------------------------------------

branch test
outputs 'a new branch equals its parent, also after it was read' '' diff -r "$main" "$data"
outputs '... and after a query of its configuration' on \
    as_postgres "$PGBIN/postgres" -D "$data" -C archive_mode
start
is "$(role_of test)" copy 'pg list shows the role'
says 'cluster +main/data is the original.*cluster +test/data is a copy' '... and so does status' \
    pagefs status

# ---- ALTER SYSTEM --------------------------------------------------------------------------------

step "$second" 'alter system reset all' && step "$second" 'select pg_reload_conf()'
ok 'a reload after RESET ALL starts no jobs' \
    wait_for 60 grep -q "cron.launch_active_jobs = 'off'" "$data/postgresql.auto.conf"
pg_stop "$data" && start
outputs '... and the next server is disarmed' '' harm "$second"
install -do postgres "$T/own"
step "$second" 'alter system set archive_mode = on'
step "$second" "alter system set archive_command = 'cp %p $T/own/%f'"
pg_stop "$data" && start
segment=$(sql "$second" 'update own set n = 0; select pg_walfile_name(pg_switch_wal())')
ok 'a copy may be given an archive of its own' wait_for 60 test -e "$T/own/$segment"
step "$second" "create server own foreign data wrapper postgres_fdw
        options (host '$PGSOCKETS', port '$pub', dbname 'postgres');
    create user mapping for postgres server own;
    create foreign table own_invoices (id int) server own options (table_name 'invoices')" -d shop
pg_stop "$data" && start
outputs '... and a foreign server' 100 sql "$second" 'select count(*) from own_invoices' -d shop
pg_stop "$data"
branch child --from test && start
outputs 'its child has neither' off sql "$second" 'show archive_mode'
fails 1 'only with --foreign-servers' '... and says why' sql "$second" 'table own_invoices' -d shop
pg_stop "$data"
pf pg start child -p "$second" --foreign-servers
outputs '--foreign-servers turns them on' $'100\n100' sql "$second" "select count(*) from invoices;
    select * from dblink('$to_pub', 'select count(*) from invoices') r (n int)" -d shop
pg_stop "$data"

branch without-file && rm "$data/postgresql.auto.conf"
try_start
like "$code $out" '^1 .*postmaster.opts' 'without postgresql.auto.conf, its first start fails'
start
outputs '... and its second one is disarmed' '' harm "$second"
pg_stop "$data" immediate
branch read-only && chmod 400 "$data/postgresql.auto.conf" && start
outputs 'a read-only postgresql.auto.conf is no obstacle' '' harm "$second"
pg_stop "$data" immediate

# ---- links ---------------------------------------------------------------------------------------

# feature: tablespaces
pg_start "$main" "$port" && install -do postgres "$m/branches/main/space" "$T/space" || bail 'none'
step "$port" "create tablespace inside location '$m/branches/main/space'"
step "$port" 'create table prices tablespace inside as select generate_series(1, 100) id'
branch early
step "$port" checkpoint
try_start
like "$code $out" '^1 .*pagefs refuses.*after a CHECKPOINT' \
    "a copy whose recovery would create the original's tablespace is refused"
branch spaces && start
step "$second" 'truncate prices' && pg_stop "$data"
outputs 'a copy uses its own tablespace' 100 sql "$port" 'select count(*) from prices'
step "$port" "create tablespace outside location '$T/space'" && step "$port" checkpoint
branch outside
try_start
like "$code $out" "^1 .*pagefs refuses.*leads to $T/space" 'a link out of the branch is refused'
try_start "-c hba_file=$main/pg_hba.conf"
like "$code $out" '^1 .*pagefs refuses' '... each time, and whatever its command line has'
fails 1 "leads to $T/space" '... also by pg start' pagefs pg start outside
step "$port" 'drop tablespace outside' && step "$port" checkpoint

# ---- standbys ------------------------------------------------------------------------------------

branch standby && touch "$data/standby.signal" && chown postgres "$data/standby.signal"
printf '%s\n' >>"$data/postgresql.auto.conf" "primary_conninfo = 'host=$PGSOCKETS port=$port'" \
    'pagefs.foreign_servers = on'
start
step "$port" 'update own set n = 42'
ok 'a standby that the user has set up on a branch streams' \
    wait_for 60 gives "$second" 'table own' 42
pg_stop "$data" && pf pg start standby -p "$second" && step "$port" 'update own set n = 43'
ok '... also under pg start' wait_for 60 gives "$second" 'table own' 43
pg_stop "$data"
branch of-standby --from standby && start
wait_for 60 gives "$second" 'select pg_is_in_recovery()' f 2>/dev/null
outputs "a copy of that standby doesn't take its place" 0 \
    sql "$port" 'select count(*) from pg_stat_replication'
pg_stop "$data" immediate && pg_stop "$main"

# ---- what isn't derived from anything ------------------------------------------------------------

branch tenant && data=$m/branches/tenant/new && pg_init "$data" || bail 'no cluster'
start
is "$(role_of tenant)" original 'a cluster that was created on a branch is an original'
pg_stop "$data" && quietly pagefs branch restore tenant --to tenant && start
is "$(role_of tenant)" original '... also after a restore'
pg_stop "$data" && branch of-tenant --from tenant && data=$m/branches/of-tenant/new && start
is "$(role_of of-tenant)" copy '... but not in a branch of it'
pg_stop "$data" && data=$m/branches/tenant/copied && cp -a "$T/pub" "$data" &&
    rm "$data/postmaster.pid" && start
is "$(role_of tenant)" copy '... nor is one that was copied there'
pg_stop "$data" immediate

# ---- an interrupted preparation ------------------------------------------------------------------

branch locked
exec {lock}<"$data" && flock "$lock"
try_start {lock}<&-
like "$code $out" '^1 .*pagefs has not prepared this copy' \
    "a copy that can't be prepared is refused"
exec {lock}<&-
start
outputs '... until it can' '' harm "$second"
pg_stop "$data" immediate

# ---- a mount below a directory that only root may enter, as the kubelet's are --------------------

branch enclosed --from without-foreign
umount_vol "$m" && mkdir -m 700 "$T/kubelet" && mkdir -p "$T/kubelet/pods/m" "$T/bound" &&
    mount_vol "$T/v" "$T/kubelet/pods/m" -o branch=enclosed &&
    mount --bind "$T/kubelet/pods/m" "$T/bound" || bail 'no bind mount'
ok "a pod starts a copy, though its user can't reach the mount's own path" \
    in_pod "$T/bound/data" "$second" || bail "$(pod_log)"
outputs '... which is disarmed' '' harm "$second"
stop_pod && umount "$T/bound"
is "$(stat -c %a "$T/kubelet")" 700 '... and the directory stays closed'
pg_stop "$T/pub" immediate
done_testing
