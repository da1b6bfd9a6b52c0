# shellcheck shell=bash disable=SC2034 # variables are for the tests
# For the tests of pagefs dev, instead of lib.sh. They run as an ordinary user, in a network of
# their own since pagefs dev chooses its ports. They have their own shared memory, too: all their
# clusters have the same key, and a starting server attaches to another's segment to inspect it.
# Call `developer` first.
test -n "${OWN_NETWORK-}" || ! unshare -n true 2>/dev/null ||
    OWN_NETWORK=1 exec unshare -ni bash "$0"
# shellcheck source=tests/sh/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

as_me=(setpriv --reuid nobody --regid nogroup --clear-groups env -u XDG_DATA_HOME "HOME=$T/home"
    "PATH=$T/bin:/usr/bin" "TMPDIR=$T/home" PGUSER=somebody)
me() { "${as_me[@]}" "$@"; }
dev() { me pagefs dev "$@"; }
git() { me git -c user.name=a -c user.email=a@example.org "$@"; }
commit() { git commit -q --allow-empty -m "$1"; }
at() { "$PGBIN/psql" -XAtqw -v ON_ERROR_STOP=1 -c "$2" "$1"; } # URL SQL

# listed NAME FIELD: of a database.
listed() { dev list --json | jq -r --arg n "$1" ".databases[] | select(.name == \$n).$2"; }
project_dir() { dirname "$(dev list --json | jq -r .volume)"; }

# listener_of URL: the process behind it.
listener_of() {
    local port=${1##*:}
    ss -Hltnp "sport = ${port%%/*}" | sed -nE 's/.*pid=([0-9]+).*/\1/p' | sort -u
}
is_down() { test -z "$(listener_of "$1")"; }

# repository NAME: make one, and go there.
repositories=()
repository() {
    install -d -o nobody "$T/home/$1" && cd "$T/home/$1" && git init -qb main && commit first ||
        bail 'no repository'
    repositories+=("$PWD")
}

stop_projects() {
    local status=$? dir
    for dir in "${repositories[@]}"; do
        cd "$dir" && dev stop >/dev/null 2>&1
    done
    return "$status"
}

# As on a desktop, everybody may use FUSE. The build may be where only root can reach it.
developer() {
    need_postgres
    need_namespace
    test -x /usr/bin/git || skip_all 'needs the program git'
    need fusermount3 ip ss setpriv jq
    test -n "${OWN_NETWORK-}" || skip_all 'needs network namespaces'
    ip link set lo up
    mkdir "$T/dev" "$T/bin" && mount -t tmpfs tmpfs "$T/dev" &&
        mknod -m 666 "$T/dev/fuse" c 10 229 && mount --bind "$T/dev/fuse" /dev/fuse &&
        mount --bind "$PAGEFS_BIN" "$T/bin" || bail 'no FUSE'
    install -d -o nobody "$T/home"
    trap 'stop_projects; clean_up' EXIT
    repository shop
    count='select count(*) from orders'
    cat >shop.dump <<'SQL'
CREATE TABLE public.orders (id int PRIMARY KEY);
ALTER TABLE public.orders OWNER TO "the app";
INSERT INTO public.orders VALUES (1), (2), (3);
SQL
}
