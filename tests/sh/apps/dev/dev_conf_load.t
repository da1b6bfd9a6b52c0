#!/bin/bash
# tier: full
# An existing project gains options, a pagefs.conf and a second database, and keeps its data.
. "$(dirname "$0")/../../dev_lib.sh"
developer

own=$(dev init shop.dump --database shop 2>/dev/null) && url=$(dev up) || bail 'no project'
at "$url" "insert into orders values (4); alter database shop set work_mem = '3MB'"
"$PGBIN/pg_dump" -Fc -f billing.dump "$own" || bail 'no archive'

# ---- passwords -----------------------------------------------------------------------------------

git switch -qc child
port=$(at "$url" 'show port')
fails 2 'password authentication' "a copy drops its original's generated password" \
    at "${own%:*}:$port/shop" ''
git switch -q main
at "$url" "alter role current_user password 'mine'"
quietly dev stop main && at "$url" '' && quietly dev up
outputs "dev psql needn't know the user's password" 4 dev psql -XAtc "$count"
outputs '... which survives all starts' 4 at "postgresql://the%20app:mine@${own#*@}" "$count"
outputs 'dev url restores its own URL' "$own" dev url

# ---- options -------------------------------------------------------------------------------------

fails 1 'work_mme' 'a wrong option' dev init --set work_mme=1
fails 1 'wal_level' '... or one that fails later' dev init --set wal_level=minimal
outputs 'options need no dump' "$url" dev init --superuser --set max_connections=44
outputs '... and keep the data' 'on|44|4' at "$own" \
    "select current_setting('is_superuser'), current_setting('max_connections'), ($count)"
fails 1 'To have both.*pagefs.conf' 'a second dump replaces no other database' \
    dev init billing.dump --database billing

# ---- a second database ---------------------------------------------------------------------------

printf '%s\n' '[database shop]' 'owner = the app' '[role the app]' '[role clerk]' \
    '[database billing]' 'owner = clerk' 'dump = billing.dump' 'init = scripts' >pagefs.conf
mkdir scripts
echo 'create role auditor; create table notes (n int)' | iconv -tUTF-16 >scripts/1.sql
echo 'insert into notes values (1);' | gzip >scripts/2.sql.gz
traces="select (select count(*) from pg_database where datname = 'billing'),
    to_regrole('auditor'), ($count)"
mv billing.dump archive && printf '%s\n' 'CREATE TABLE t ();' '\! touch ran' >billing.dump
fails 1 'give it as an init script' "a dump can't run programs" dev up
mv archive billing.dump
echo 'begin; insert into notes values (9);' >scripts/3.sql
fails 1 'no COMMIT.*pagefs.conf:8: .*3.sql' 'a load that fails' dev up
outputs '... leaves nothing' '0||4' at "$own" "$traces"
echo 'insert into notes values (9);' | iconv -tUTF-16BE >scripts/3.sql
fails 1 '3.sql is not text: it contains NUL bytes.*iconv' 'UTF-16 without a mark' dev up
rm scripts/3.sql
# shellcheck disable=SC2016 # for the script
printf '#!/bin/sh\nkill -KILL $PPID\n' >scripts/3.sh && chmod +x scripts/3.sh
run dev up
is "$code $(at "$url" "$traces")" '137 0||4' '... nor does one that is killed'
printf '#!/bin/sh\npsql %s -c select\n' "$url" >scripts/3.sh
fails 1 'is being loaded' "a script that uses the address doesn't wait for itself" dev up
at "$own" 'create table drafts ()'
printf '#!/bin/sh\npsql -c "insert into notes values (2)"\n' >scripts/3.sh
outputs 'the next one succeeds' "$url" dev up
billing=$(dev up --database billing)
loaded="select current_user, current_setting('is_superuser'), current_setting('work_mem'),
    ($count), sum(n) from notes"
outputs '... once, and for its owner' 'clerk|off|3MB|4|3' at "$billing" "$loaded"
outputs '... beside the old data' '1|auditor|4' at "$own" "$traces"
outputs '... and no login stays open' 0 \
    at "$own" "select count(*) from pg_hba_file_rules where auth_method = 'trust'"
like "$(dev diff)" drafts '... and the diff keeps its baseline'
at "$billing" 'create table invoices ()'
printf '%s\n' '[database third]' 'owner = clerk' 'dump = billing.dump' >>pagefs.conf
quietly dev up && quietly dev prune --history
says invoices '... also for a database that an earlier load has added' dev diff --database billing
says drafts '... and after its history was pruned' dev diff
sed -i '9,$d' pagefs.conf
echo typo >>pagefs.conf
fails 1 'pagefs.conf:9' 'a reset reads the file first' dev reset
sed -i /typo/d pagefs.conf
ok '... and has kept the data' at "$own" 'table drafts'
quietly dev reset
outputs 'a reset loads what the import lacks' 'clerk|off|3MB|4|3' at "$billing" "$loaded"

# ---- its past ------------------------------------------------------------------------------------

git add pagefs.conf && commit described && quietly dev up
at "$billing" "$(echo 'create table later ()' | tee later.sql)"
git add later.sql && commit migration && git switch -qc older HEAD~
outputs "an older branch lacks the second database's migration" '|3' \
    at "$billing" "select to_regclass('later'), sum(n) from notes"
printf '%s\n' '[database shop]' 'locale = C' >pagefs.conf
quietly dev init shop.dump && quietly dev reset
outputs 'a dump on the command line gets the locale' C \
    at "$url" "select datcollate from pg_database where datname = 'shop'"

# ---- the guide's example -------------------------------------------------------------------------

repository guide
cp ../shop/shop.dump .
sed -n '/^port = 5432/,/^max_connections/p' "$top/docs/guides/dev.md" >pagefs.conf
url=postgresql://app:secret@127.0.0.1:5432/shop
outputs "the guide's file gives its URL" "$url" dev up
outputs '... with all that it describes' '3|t|200' \
    at "$url" "select ($count), 'a'::citext = 'A', current_setting('max_connections')"
done_testing
