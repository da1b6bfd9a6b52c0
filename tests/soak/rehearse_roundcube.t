#!/bin/bash
# soak: only by name
# Roundcube's upgrade from the schema of 1.4, by its own code and scripts, rehearsed on a follower.
# The oracle is the same upgrade on production. APPS: as for undo_apps.t.
. "$(dirname "$0")/../sh/lib.sh"
test -d "${APPS-}/usr/share/roundcube" || skip_all 'needs APPS: see undo_apps.t'
need_postgres
need jq
export PAGEFS_VOLUME=$T/m ROUNDCUBE_CONFIG_DIR=$T/roundcube APPS
root=$APPS/usr/share/roundcube port=$(free_port)

mkdir "$ROUNDCUBE_CONFIG_DIR" && cp "$APPS/etc/roundcube/defaults.inc.php" "$ROUNDCUBE_CONFIG_DIR"
cat >"$ROUNDCUBE_CONFIG_DIR/config.inc.php" <<'PHP'
<?php $config = ['log_driver' => 'stdout', 'plugins' => [], 'db_dsnw' =>
    preg_replace('/^postgresql|\?.*/', '', getenv('DATABASE_URL'))];
$config['db_dsnw'] = 'pgsql' . $config['db_dsnw'];
PHP
# Debian's updatedb.sh expects Roundcube to be installed.
sed "s|'/var/lib/roundcube/'|'$root/'|" "$root/bin/updatedb.sh" >"$T/updatedb.php"
upgrade=(env "LD_LIBRARY_PATH=$APPS/usr/lib/$(uname -m)-linux-gnu" "$APPS/usr/bin/php8.2" -n
    -d "extension_dir=$(echo "$APPS"/usr/lib/php/2*)" -d "include_path=$APPS/usr/share/php"
    -d display_errors=0 -dextension={ctype,dom,iconv,intl,mbstring,pdo,pdo_pgsql,xml}
    "$T/updatedb.php" "--dir=$root/SQL" --package=roundcube)

# The package has only the newest schema, so its last changes are taken back.
pg_init "$T/production" -N && pg_start "$T/production" "$port" listen_addresses=127.0.0.1 &&
    sql "$port" "$(<"$root/SQL/postgres.initial.sql")
    drop table collected_addresses, responses;
    drop sequence collected_addresses_seq, responses_seq;
    alter table users alter language type varchar(5);
    alter table identities alter html_signature type int;
    update system set value = '2019092900';
    insert into users (username) select 'user' || n from generate_series(1, 20000) n;
    insert into identities (user_id, name, email) select user_id, username, username from users" ||
    bail 'no Roundcube'
mkvol "$T/v" && mount_vol "$T/v" "$T/m" &&
    quietly pagefs follow "postgresql://postgres@127.0.0.1:$port" "$T/m" || bail 'no follower'

sql "$port" "update identities set name = 'last' where user_id = 1"
has_write() { pagefs pg log --table identities | grep -q identities; }
wait_for 60 has_write
has_traffic() {
    run pagefs rehearse --json --max-lock 1h -- "${upgrade[@]}"
    test "$(jq '.tables["public.identities"].production_writes' <<<"$out")" = 1
}
wait_for 60 has_traffic
is "$?" 0 "the report has production's write"
is "$code $(jq -r '.findings[0] | .table, .sql' <<<"$out" | paste -sd ' ')" \
    '0 public.identities ALTER TABLE identities ALTER html_signature TYPE smallint' \
    'the worst finding is the rewrite of the identities' || diag "$out$err"

files="select 'public.' || relname, relfilenode from pg_class where relkind = 'r'"
sql "$port" "$files" >"$T/before"
DATABASE_URL=postgresql://postgres@127.0.0.1:$port/postgres quietly "${upgrade[@]}"
is "$(jq -r '.transactions[].statements[].tables[] | select(.rewritten).table' <<<"$out")" \
    "$(sql "$port" "$files" | grep -vxFf - "$T/before" | cut -d '|' -f1)" \
    'production rewrites the same tables'
ok 'the follower stops' pagefs unfollow "$T/m"
done_testing
