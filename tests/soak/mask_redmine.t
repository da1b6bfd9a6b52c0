#!/bin/bash
# soak: only by name
# Debian's Redmine runs on its draft as proposed, and no planted value is left.
. "$(dirname "$0")/../sh/lib.sh"
. "$(dirname "$0")/../sh/gateway_lib.sh"
. "$(dirname "$0")/../sh/gateway_db_lib.sh"
need_namespace
cd /usr/share/redmine 2>/dev/null || skip_all 'needs the packages redmine and redmine-pgsql'
hide /var/log/redmine/default 755 && hide /var/cache/redmine/default/tmp 755 || bail 'no tmpfs'
export RAILS_ENV=production SCHEMA=$T/schema.rb LC_ALL=C.UTF-8
redmine() { ruby bin/rails runner "$top/tests/soak/redmine.rb" "$1"; }

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop "listen_addresses='127.0.0.1'" </dev/null
export DATABASE_URL=postgresql://postgres@127.0.0.1:$port/shop
quietly ruby bin/rake db:migrate && quietly redmine plant || bail 'no Redmine'
gateway_start --volume "$T/shop" && pagefs db draft-mask | agree >"$T/rules" || bail 'no draft'
DATABASE_URL=$(accept_findings "$T/rules" pagefs db create masked --mask "$T/rules") &&
    "$PGBIN/pg_dump" "$DATABASE_URL" >"$T/dump" || bail 'no masked database'
not_ok 'no planted value is left, nor its bytes' grep -iE 'planted|6c616e746564' "$T/dump"
says 'pages work' 'a member logs in, reads and writes' redmine use
diag "$(grep -h -A8 FATAL /var/log/redmine/default/*.log)"
ok 'the gateway ends' gateway_stop
done_testing
