#!/bin/bash
# tier: full
# The ten commands of the guide for scripts do what it says. In a network of its own, since
# pagefs dev chooses its ports.
test -n "${OWN_NETWORK-}" || ! unshare -n true 2>/dev/null ||
    OWN_NETWORK=1 exec unshare -n bash "$0"
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
need_namespace
need make fusermount3 ip setpriv git
ip link set lo up

# shellcheck disable=SC2016 # backquotes of Markdown
mapfile -t -O 1 commands < <(sed -nE 's/^\|.*\| `(pagefs .*)` \|$/\1/p' \
    "$top/docs/guides/scripts.md")
is "${#commands[@]}" 10 'the guide has ten commands' || bail 'they are run by their numbers'

# They run as an ordinary user, who needs FUSE and the programs.
mkdir "$T/dev" "$T/bin" && mount -t tmpfs tmpfs "$T/dev" && mknod -m 666 "$T/dev/fuse" c 10 229 &&
    mount --bind "$T/dev/fuse" /dev/fuse && mount --bind "$PAGEFS_BIN" "$T/bin" || bail 'no FUSE'
install -d -o nobody "$T/home" "$T/home/shop" && cd "$T/home/shop" || bail 'no home'
me() {
    setpriv --reuid nobody --regid nogroup --clear-groups env -u XDG_DATA_HOME -u MAKEFLAGS \
        -u MAKELEVEL "HOME=$T/home" "PATH=$T/bin:$PGBIN:/usr/bin" "TMPDIR=$T/home" "$@"
}
step() { me bash -c "${commands[$1]/-10min/${moment-}}"; }
stop_dev() {
    local status=$?
    me pagefs dev stop >/dev/null 2>&1
    return "$status"
}
trap 'stop_dev; end_servers; clean_up' EXIT
count='select count(*) from orders' only_url='^postgres(ql)?://[^[:space:]]+$'
cat >shop.dump <<'SQL'
CREATE TABLE public.orders (id int);
ALTER TABLE public.orders OWNER TO app;
INSERT INTO public.orders VALUES (1), (2), (3);
SQL
echo "test:; @psql -XAt \"\$\$DATABASE_URL\" -c 'select current_user, count(*) from orders'" \
    >Makefile

# ---- with a gateway ------------------------------------------------------------------------------

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
# shellcheck disable=SC2119 # no settings
make_shop <<<"create role app; $(<shop.dump)"
pg_stop "$data" && gateway_start --volume "$T/shop" || bail 'no gateway'
PAGEFS_TOKEN=$(pagefs token create agent) && install -m 644 "$PAGEFS_CA" ca.pem || bail 'no token'
PAGEFS_CA=$PWD/ca.pem

outputs 'db run' 'app|3' step 1
says "$only_url" 'db create prints only a URL' step 2
url=$out
outputs '... and can be repeated' "$url" step 2
at "$url" 'alter table orders add note text; delete from orders'
says '\+ +note text' 'db diff' step 3
ok 'db reset' step 4
outputs '... brings the rows back, under the same URL' 3 at "$url" "$count"
json '[.databases[].name]' '["task/login"]' 'db list' step 5
ok 'db delete' step 6
ok '... can be repeated' step 6
json .databases '[]' '... and leaves nothing' step 5
gateway_stop TERM
unset PAGEFS_URL PAGEFS_TOKEN PAGEFS_CA

# ---- without one ---------------------------------------------------------------------------------

me git init -qb main
me git -c user.name=a -c user.email=a@example.org commit -qm first --allow-empty
ok 'dev init' step 7 || bail 'no database'
says "$only_url" 'dev url prints only a URL' step 8
url=$out
at "$url" 'insert into orders values (4)'
moment=$(now)
ok 'the rows are deleted' at "$url" 'delete from orders'
outputs 'dev psql shows the past' 4 step 9
ok 'dev reset' step 10
outputs "... brings the dump's rows back" 3 at "$url" "$count"
done_testing
