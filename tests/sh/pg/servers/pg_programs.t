#!/bin/bash
# Where pagefs finds Postgres's programs, and which of them root refuses to run.
# tier: full
. "$(dirname "$0")/../../lib.sh"
need_postgres
need_namespace

m=$T/m
export PAGEFS_VOLUME=$m
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main && pg_init "$m/data" -N --wal-segsize=1 &&
    quietly pagefs branch create rare || bail 'no cluster'
echo 77 >"$m/.pagefs/branches/rare/data/PG_VERSION"

# fake DIR VERSION: a postgres that only tells its version, or else where it is.
fake() {
    mkdir -p "$1"
    # shellcheck disable=SC2016 # for the script
    printf '%s\n' >"$1/postgres" '#!/bin/sh' \
        "test \"\$1\" != --version || { echo 'postgres (PostgreSQL) $2'; exit; }" \
        'echo "ran $0." >&2' 'exit 1'
    chmod 755 "$1/postgres"
}
on_rare() { PATH=$1:$PATH pagefs psql rare -c ''; }
chooses() { fails 125 "ran $1/postgres\\." "$2" on_rare "${3-/none}"; } # DIR NAME [PATH]

fake "$T/near" 7.7 && fake "$T/next" 770.1 && fake "$T/right" 77beta1
fails 125 'nor that version on PATH \(there is version .*7, 770' 'other versions are only named' \
    on_rare "$T/near:$T/next"
chooses "$T/right" 'the right one on PATH is found behind them' "$T/near:$T/next:$T/right"
mkdir "$T/links" && ln -s "$T/right/postgres" "$T/links"
chooses "$T/right" '... also by a link' "$T/links"
mkdir "$T/config" && printf '#!/bin/sh\necho %s\n' "$T/right" >"$T/config/pg_config" &&
    chmod 755 "$T/config/pg_config"
chooses "$T/right" '... and by pg_config' "$T/config"
in_right() { (cd "$T/right" && on_rare .:); }
fails 125 'nor that version on PATH' '... but not in the working directory' in_right

ignores() { fails 125 "$1.* was ignored, since others than root" "$2" on_rare "$1"; }
fake "$T/hers/bin" 77.1 && chown nobody "$T/hers"
ignores "$T/hers/bin" "root runs nothing below another user's directory"
ln -s "$T/right/postgres" "$T/hers"
ignores "$T/hers" '... nor by her link'
mkdir "$T/to" && ln -s "$T/hers/bin/postgres" "$T/to"
ignores "$T/to" '... nor by a link to it'
fake "$T/file" 77.1 && chown postgres "$T/file/postgres"
ignores "$T/file" "... nor a program of the cluster's owner"
fake "$T/open" 77.1 && chmod 1777 "$T/open"
ignores "$T/open" '... nor from a directory that anybody can write'
chown nobody "$T/config/pg_config"
ignores "$T/config" '... nor her pg_config'
fails 125 "ran $T/hers/bin/postgres" '... unless it names them' \
    pagefs psql --pg-bindir "$T/hers/bin" rare -c ''

# ---- a real server -------------------------------------------------------------------------------

mkdir "$T/elsewhere" && mount --rbind "$PGBIN/.." "$T/elsewhere" &&
    mount --bind /dev/null "$PGBIN/postgres" || bail "can't move Postgres"
outputs 'a server runs with the programs on PATH' 1 \
    env PATH="$T/elsewhere/bin:$PATH" pagefs psql main -XAtc 'select 1'

# ---- the layouts of distributions, in this test's own /usr ---------------------------------------

mkdir "$T/usr" && mount -t tmpfs tmpfs "$T/usr" && mkdir "$T/usr/u" "$T/usr/w" &&
    mount -t overlay -o "lowerdir=/usr,upperdir=$T/usr/u,workdir=$T/usr/w" usr /usr ||
    bail 'no overlay'
for dir in /usr/local/pgsql/bin /usr/lib64/pgsql/postgresql-77/bin /usr/pgsql-77/bin; do
    fake "$dir" 77.1
    chooses "$dir" "$dir"
done
chooses "$T/right" 'PATH comes before these' "$T/right"
fake /usr/lib/postgresql/77/bin 77.1
chooses /usr/lib/postgresql/77/bin "... and Debian's directory before PATH" "$T/right"
rm -r /usr/lib/postgresql/77 /usr/pgsql-77 && fake /usr/bin 77.1
fails 125 'ran /usr/bin/postgres' '/usr/bin, even if it is not on PATH' \
    env PATH="$PAGEFS_BIN" pagefs psql rare -c ''
umount -l /usr
umount_vol "$m"
done_testing
