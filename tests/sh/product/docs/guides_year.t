#!/bin/bash
# tier: integration
# long: yes
# before: tests/released/build.sh 26b27e9
# A year in production, by the guides' commands and under systemd: install version 0.8,
# import, upgrade pagefs, change a setting, upgrade Postgres, and go back, with reboots in between.
# Each of three servers has a writer all the time.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../examples.sh"
. "$(dirname "$0")/guide_machine.sh"
need git dh curl
release=26b27e9
released=$("$top/tests/released/build.sh" $release) || skip_all 'needs the git history'
next=$(unpacked_postgres 17)
next=${next%/usr/lib/*}
test -d "$next" || skip_all 'needs tests/fetch-postgres.sh 17'
machine_begin

shop=5440 imported=5432 dev=5441 replica=5442
ports_in_use=("$shop" "$imported" "$dev")
declare -A mount_of=([$shop]=/srv/pg [$imported]=/srv/main [$dev]=/srv/pg)
declare -A branch_of=([$shop]=main [$imported]=main [$dev]=dev)
declare -A given_up=([$shop]=0 [$imported]=0 [$dev]=0) # acknowledged commits, by a rollback

# ---- packages ------------------------------------------------------------------------------------

# package DIR PROGRAMS <TARBALL: by its own rules, but from programs that are built already.
package() (
    mkdir -p "$1/source/build/gcc-release" && cd "$1/source" && tar -xz --strip-components=1 &&
        ln -s "$2" build/gcc-release/bin && cp -r packaging/debian . || exit
    sed -i 's/^install: all/install:/' Makefile
    echo 'override_dh_auto_build:' >>debian/rules
    env -i PATH=/usr/bin DEB_BUILD_OPTIONS=nostrip DPKG_DEB_COMPRESSOR_TYPE=none debian/rules binary
)
git -C "$top" archive --format=tar.gz --prefix=old/ $release |
    quietly package "$T/old" "$released" &&
    quietly env -i PATH=/usr/bin make -C "$top" dist BUILD="$T" &&
    quietly package "$T/new" "$PAGEFS_BIN" <"$(echo "$T"/*.tar.gz)" || bail 'no packages'
machine_stock "$T/new" postgresql
rm "$root"/srv/*.deb && cp "$T"/old/*.deb "$root/srv/"

# ---- the writers, which are outside the machine --------------------------------------------------

power_on() {
    boot --bind-ro="$next"
    ln -sfn "/proc/$init/root/run/postgresql" "$T/sockets"
}
start_writer() {
    ask "$1" 'create role root login; create table acked (n int); grant all on acked to root'
    spawn /usr/bin/python3 "$top/tests/sh/committer.py" \
        "host=$T/sockets port=$1 user=root dbname=postgres" "$T/acked.$1" 0.1
    wait_for 60 test -s "$T/acked.$1" || give_up
}
acked() { cut -d' ' -f1 "$T/acked.$1" | sort; }
has_more_than() { test "$(acked "$1" | wc -l)" -gt "$2"; }
goes_on() { wait_for 120 has_more_than "$1" $(($(acked "$1" | wc -l) + 1)); }
missing() {
    acked "$1" >"$T/.acked"
    ask "$1" 'table acked' | sort | comm -23 "$T/.acked" -
}

# ---- checks --------------------------------------------------------------------------------------

health() { nsenter -t "$init" -n curl -s --noproxy '*' -w '%{http_code}' 127.0.0.1:9455/health; }
health_is() { [[ $(health) =~ $1 ]]; }
unit_at() {
    ask "$1" "select substring(pg_read_file('/proc/self/cgroup'), '([^/]*)\.service')"
}

# all_is_well WHEN VERSION [VERSION OF dev]
all_is_well() {
    local port
    local -A version=([$shop]=$2 [$imported]=$2 [$dev]=${3-$2})
    local -A unit=([$shop]=postgresql@$2-shop [$imported]=postgresql@$2-main
        [$dev]=pagefs-postgres@srv-pg)
    for port in "${ports_in_use[@]}"; do
        goes_on "$port" || give_up
        like "$(ask "$port" 'show server_version') $(unit_at "$port")" \
            "^${version[$port]}\..* ${unit[$port]}$" "$1: ${unit[$port]} runs its server"
        is "$(missing "$port" | wc -l)" "${given_up[$port]}" '... which has all commits'
    done
    outputs "... Debian's clusters are on their volumes" \
        "$2 online /srv/main/data $2 online /srv/pg/data" \
        there "pg_lsclusters -h | tr -s ' ' | cut -d' ' -f1,4,6 | xargs"
    outputs '... no unit has failed' '' there "systemctl -q --failed list-units 'p*' 'srv-*'"
    ok '... and the mount is healthy' wait_for 60 health_is '200$' || diag "$(health)"
}
reboot_machine() {
    power_off
    power_on
    all_is_well 'after a reboot' "$@"
}

# ---- version 0.8 ---------------------------------------------------------------------------------

power_on
for n in 1 2 3 4; do try docs/guides/install.md $n; done
quietly there 'apt-get install -y ./pagefs-gateway_*.deb'
for port in "${ports_in_use[@]}"; do start_writer "$port"; done
says 'until you run' 'docs/guides/import.md' there "$(examples docs/guides/import.md 2)"
ok '... and what it prints for the next boot' there "$(commands_for_boot <<<"$out")" || give_up
reboot_machine 15

# ---- a new pagefs --------------------------------------------------------------------------------

rm "$root"/srv/*.deb && cp "$T"/new/*.deb "$root/srv/"
began=$(ask $shop 'select pg_postmaster_start_time()')
try docs/guides/upgrade.md 1
ok '... upgrades the gateway, too' cmp {"$PAGEFS_BIN","$root/usr/bin"}/pagefs-gateway
outputs '... and reloads systemd' no \
    there 'systemctl show -P NeedDaemonReload pagefs-postgres@srv-pg'
try docs/guides/upgrade.md 2
outputs '... restarts no server' "$began" ask $shop 'select pg_postmaster_start_time()'
ok '... for the other mount' there "$(examples docs/guides/upgrade.md 2 | sed s,/pg,/main,)"
all_is_well 'with the new pagefs' 15

# ---- a setting -----------------------------------------------------------------------------------

there 'pg_conftool 15 shop set max_connections 44; systemctl reload postgresql@15-shop'
ok 'a setting that waits for a restart is a problem' wait_for 60 health_is 'restart.*503$'
there 'systemctl restart postgresql@15-shop'
all_is_well 'after that restart' 15

# ---- a new Postgres ------------------------------------------------------------------------------

major_guide() { # PORT BLOCK
    there "export PAGEFS_VOLUME=${mount_of[$1]}
        $(examples docs/guides/major-upgrade.md "$2" | sed "s/ main/ ${branch_of[$1]}/")"
}
upgrade() {
    says "has Postgres 17 now, on port $1" "docs/guides/major-upgrade.md, for port $1" \
        major_guide "$1" 1
    test "$code" = 0 || give_up
    unlike "$err" warning '... without a warning'
}
for dir in /usr/{lib,share}/postgresql; do cp -a "$next$dir/17" "$root$dir/"; done
obstruction=/run/systemd/system/postgresql@17-shop.service.d
there "mkdir $obstruction; printf '[Service]\nExecStartPre=false\n' >$obstruction/fail.conf"
fails 1 'runs Postgres 15 as before' "the new version's unit doesn't start" \
    there 'pagefs pg upgrade -V /srv/pg main'
there "rm -r $obstruction"
all_is_well 'after that attempt' 15
upgrade $shop

quietly there "pagefs pg replica -V /srv/main main; pagefs pg stop -V /srv/main main-replica
    $(examples docs/guides/install.md 4 |
    sed "s/=dev/=main-replica/; s/$dev/$replica/; s/srv-pg/srv-main/")" || give_up
replica_follows() {
    ask $replica 'select status from pg_stat_wal_receiver' | grep streaming &&
        test "$(unit_at $replica)" = pagefs-postgres@srv-main
}
upgrade $imported
ok '... its replica follows, in its unit' wait_for 60 replica_follows
all_is_well 'with the new Postgres' 17 15
ok 'a copy of the old cluster still starts' there 'systemctl restart pagefs-postgres@srv-pg'
upgrade $dev
reboot_machine 17
outputs '... the setting is kept' 44 ask $shop 'show max_connections'
ok '... and the replica follows' wait_for 60 replica_follows

replica_id() {
    there 'pagefs branch list -V /srv/main --json' |
        jq '.branches[] | select(.name == "main-replica").id'
}
is_renewed() { test "$(replica_id)" != "$old_id" && replica_follows; }
old_id=$(replica_id)
ask $imported 'begin; create table noise as select gen_random_uuid()
    from generate_series(1, 600000); rollback' # commits are counted below
there "sed -i 's/--port/--renew-after 5s --end-idle-sessions &/' /etc/pagefs/postgres-srv-main.conf
    systemctl restart pagefs-postgres@srv-main"
ok 'the replica is renewed by itself, in its unit' wait_for 120 is_renewed
there "sed -i s/5s/never/ /etc/pagefs/postgres-srv-main.conf
    systemctl restart pagefs-postgres@srv-main"

there 'systemctl stop postgresql@17-shop'
ok 'it is a problem if the new server stops' wait_for 60 health_is 'production.*503$'
there 'systemctl restart srv-pg.mount'
all_is_well 'after a restart of the mount' 17

# ---- going back ----------------------------------------------------------------------------------

# The last commit before the shutdown may not have been acknowledged, so the kept branch counts.
for port in "${ports_in_use[@]}"; do
    says 'has lost ([0-9]+) commits.*as branch ([^,]*)' "going back, for port $port" \
        major_guide "$port" 2
    test "$code" = 0 || give_up
    reported=${BASH_REMATCH[1]} kept=${BASH_REMATCH[2]}
    there "pagefs psql -V ${mount_of[$port]} $kept -XAtc 'table acked'" | sort >"$T/kept"
    is "$(ask "$port" 'table acked' | sort | comm -23 "$T/kept" - | wc -l)" "$reported" \
        '... loses as many commits as it reports'
    outputs '... and keeps them all' '' comm -23 <(missing "$port") "$T/kept"
    given_up[$port]=$(missing "$port" | wc -l)
done
all_is_well 'with the old Postgres' 15
reboot_machine 15
ok '... and the replica follows' wait_for 60 replica_follows
machine_end
done_testing
