#!/bin/bash
# soak: only by name
# Debian's MediaWiki and Zabbix run on their answered drafts, and no planted value is left.
#
#     APPS=DIR, into which these are unpacked by `apt-get download` and `dpkg -x`, with the
#     libraries that the machine lacks: mediawiki, mediawiki-classes, zabbix-server-pgsql,
#     zabbix-frontend-php, php8.2-{cli,common,bcmath,intl,mbstring,pgsql,xml}
. "$(dirname "$0")/../sh/lib.sh"
need ip unshare
test -x "${APPS-}/usr/sbin/zabbix_server" || skip_all 'needs APPS: see the top of this file'
# Zabbix polls the hosts in its database. In a network of our own, it reaches nothing.
if test -z "${APPS_NETWORK-}"; then
    tap_done=yes
    rm -rf "$T"
    trap - EXIT
    APPS_NETWORK=yes exec unshare --net bash "$0"
fi
ip link set lo up
. "$(dirname "$0")/../sh/gateway_lib.sh"
. "$(dirname "$0")/../sh/gateway_db_lib.sh"

libraries=$APPS/usr/lib/$(uname -m)-linux-gnu
php=(env "LD_LIBRARY_PATH=$libraries" "$APPS/usr/bin/php8.2" -n -d memory_limit=512M
    -d "extension_dir=$(echo "$APPS"/usr/lib/php/2*)" -d 'error_reporting=E_ALL & ~E_DEPRECATED')
for name in bcmath ctype dom fileinfo gettext iconv intl mbstring pgsql xml xmlreader; do
    php+=(-d "extension=$name")
done

# mask NAME [SED-SCRIPT]: mask that database by its draft, with these other answers, and
# point the application at the result.
mask() {
    pagefs db draft-mask -d "$1" | agree | sed "${2-}" >"$T/$1.rules" &&
        url=$(accept_findings "$T/$1.rules" pagefs db create "$1" -d "$1" --mask "$T/$1.rules") &&
        "$PGBIN/pg_dump" "$url" >"$T/dump" || bail "$1 can't be masked"
    not_ok "$1: the draft empties no table" grep '^\*: empty' "$T/$1.rules"
    not_ok "$1: no planted value is left, nor its bytes" grep -iE 'planted|6c616e746564' "$T/dump"
    IFS=':/@' read -r _ _ _ DB_USER DB_PASSWORD _ <<<"$url"
    DB_PORT=$PAGEFS_PG_PORT
}

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop "listen_addresses='127.0.0.1'" fsync=off </dev/null
gateway_start --volume "$T/shop" || bail 'no gateway'
use_production() { export DB_PORT=$port DB_USER=postgres DB_PASSWORD=none; }

# ---- MediaWiki -----------------------------------------------------------------------------------

use_production
export MW_INSTALL_PATH=$APPS/usr/share/mediawiki
sql "$port" 'create database wiki'
quietly "${php[@]}" "$MW_INSTALL_PATH/maintenance/install.php" --confpath "$T" --dbtype postgres \
    --dbserver 127.0.0.1 --dbport "$port" --dbname wiki --dbuser postgres --dbpass none \
    --installdbuser postgres --pass plantedpassword Wiki PlantedAdmin || bail 'no wiki'
cat >>"$T/LocalSettings.php" <<'PHP'
[$wgDBport, $wgDBuser, $wgDBpassword] = array_map('getenv', ['DB_PORT', 'DB_USER', 'DB_PASSWORD']);
[$wgRateLimits, $wgCacheDirectory] = [[], __DIR__ . '/cache'];
PHP
wiki() { MW_CONFIG_FILE=$T/LocalSettings.php "${php[@]}" "$top/tests/soak/mediawiki.php" "$1"; }
quietly wiki plant || bail 'nothing is planted'
mask wiki
says 'an administrator reads 25 pages, edits and deletes' 'wiki: it works' wiki use

# ---- Zabbix --------------------------------------------------------------------------------------

use_production
sql "$port" 'create database zabbix'
zcat "$APPS"/usr/share/zabbix-server-pgsql/{schema,images,data,double}.sql.gz |
    quietly "$PGBIN/psql" -p "$port" -Xq -v ON_ERROR_STOP=1 zabbix || bail 'no Zabbix'
sed "s|/etc/zabbix|$T|" "$APPS/usr/share/zabbix/include/classes/core/CConfigFile.php" \
    >"$T/first.php"
cat >"$T/zabbix.conf.php" <<'PHP'
<?php $DB = ['TYPE' => 'POSTGRESQL', 'SERVER' => '127.0.0.1', 'PORT' => getenv('DB_PORT'),
    'DATABASE' => 'zabbix', 'USER' => getenv('DB_USER'), 'PASSWORD' => getenv('DB_PASSWORD')];
PHP
ln -s /usr/lib/locale/C.utf8 "$T/en_US" # its pages complain without that locale
# zabbix STEP: with a web server of its own.
zabbix() {
    local web status=0
    web=127.0.0.1:$(free_port)
    LOCPATH=$T spawn "${php[@]}" -d "auto_prepend_file=$T/first.php" -S "$web" \
        -t "$APPS/usr/share/zabbix"
    wait_for 60 grep -q started "$T/spawn.$!.log"
    python3 -B "$top/tests/soak/zabbix.py" "http://$web" "$1" || status=$?
    end_process TERM $!
    return "$status"
}
quietly zabbix plant || bail 'nothing is planted'
mask zabbix 's/^details: redact$/details: empty/' # the audit log's page parses them
hash=$("${php[@]}" -r 'echo password_hash("zabbix", PASSWORD_BCRYPT);')
at "$url" "update users set passwd = '$hash' where username = 'Admin'"
says 'an administrator logs in, reads and writes' 'zabbix: its frontend works' zabbix use
printf '%s\n' DBHost=127.0.0.1 "DBPort=$DB_PORT" DBName=zabbix "DBUser=$DB_USER" AllowRoot=1 \
    "DBPassword=$DB_PASSWORD" LogType=console "PidFile=$T/zabbix.pid" "SocketDir=$T" \
    Start{Pollers,Trappers,Preprocessors,DBSyncers,Alerters,HistoryPollers}=1 >"$T/server.conf"
spawn env "LD_LIBRARY_PATH=$libraries" "$APPS/usr/sbin/zabbix_server" -fc "$T/server.conf"
server=$!
ok 'zabbix: its server starts' wait_for 120 grep -q 'started .trapper' "$T/spawn.$server.log"
end_process TERM "$server"
not_ok '... and understands its settings' grep -iE 'invalid|query failed' "$T/spawn.$server.log"
ok 'the gateway ends' gateway_stop
done_testing
