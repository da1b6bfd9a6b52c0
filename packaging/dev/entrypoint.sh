#!/bin/bash
# The entry point of the image pagefs-dev. It takes the variables, arguments and init scripts of the
# postgres image, and runs `pagefs dev up`. Any other command than postgres is run as it is.
#
# When pagefs needs a new cluster, at the first start and for `pagefs dev init`, it runs this file
# again. Each step starts the next:
#
#     --initdb      gives the cluster the path that scripts expect, and becomes its owner
#     --as-owner    runs initdb and a temporary server, and then makes the cluster fit for branches
#     --scripts     runs the init scripts, in a shell that they share with nothing else
set -Eeo pipefail

SCRIPTS=/docker-entrypoint-initdb.d
SOCKETS=/run/postgresql
ARGUMENTS=${PAGEFS_DEV_CONF%/*}/arguments
pagefs_progress=$SOCKETS/pagefs-dev-scripts # has a line for each script that was begun

say() { echo "pagefs-dev: $*" >&2; }
die() { say "$@" && exit 1; }

# ---- what the postgres image offers to scripts that it sources -----------------------------------

# file_env NAME [DEFAULT]: sets a variable, if need be from the file that NAME_FILE names.
file_env() {
    local name=$1 file=${1}_FILE
    if test -n "${!file-}"; then
        test -z "${!name-}" || die "set only one of $name and $file"
        test -f "${!file}" || die "$file: there is no file ${!file}"
        export "$name=$(tr -d '\r' <"${!file}")"
        unset "$file"
    fi
    export "$name=${!name:-${2-}}"
}

docker_process_sql() {
    PGHOST='' PGHOSTADDR='' psql -Xw -v ON_ERROR_STOP=1 -U "$POSTGRES_USER" \
        ${POSTGRES_DB:+-d "$POSTGRES_DB"} "$@"
}

docker_temp_server_start() {
    test "${1-}" != postgres || shift
    pg_ctl start -w -D "$PGDATA" -o "${*@Q} -c listen_addresses= -p ${PGPORT:-5432}"
}

docker_temp_server_stop() { pg_ctl stop -w -t 3600 -D "$PGDATA" -m fast; }

docker_setup_env() { read_variables; }

docker_create_db_directories() {
    die "an entry point can't take the postgres image's steps itself here: call" \
        'docker-entrypoint.sh from it, and put its SQL in /docker-entrypoint-initdb.d'
}

# docker_process_init_files FILE…
docker_process_init_files() {
    local pagefs_file
    # shellcheck disable=SC2034 # for the scripts
    psql=(docker_process_sql)
    for pagefs_file; do
        case $pagefs_file in
        *.sh | *.sql | *.sql.gz | *.sql.xz | *.sql.zst) say "running $pagefs_file" ;;
        *) say "ignoring $pagefs_file" && continue ;;
        esac
        test -f "$pagefs_file" || die "$pagefs_file isn't a file: does it exist on the host?"
        # shellcheck disable=SC1090 # the user's
        case $pagefs_file in
        *.sh) if test -x "$pagefs_file"; then "$pagefs_file"; else . "$pagefs_file"; fi ;;
        *.sql) docker_process_sql -f "$pagefs_file" ;;
        *.gz) gzip -cd "$pagefs_file" | docker_process_sql ;;
        *.xz) xz -cd "$pagefs_file" | docker_process_sql ;;
        *.zst) zstd -cd "$pagefs_file" | docker_process_sql ;;
        esac
    done
}

# ---- the variables -------------------------------------------------------------------------------

# describes_project FILE: the file exists, and has more than a policy for rehearsals.
describes_project() {
    test -e "$1" && awk '
        NR == 1 { sub(/^\357\273\277/, "") }
        /^[ \t]*\[/ { in_policy = tolower($0) ~ /\[rehearse\]/; has_policy += in_policy }
        !in_policy && !/^[ \t\r]*([#;]|$)/ { has_more = 1 }
        END { exit has_policy && !has_more }' "$1"
}

# Sets $has_file if the repository has such a pagefs.conf, and $only_file if that alone describes
# the cluster. The defaults of the postgres image don't apply then.
read_variables() {
    local name
    for name in POSTGRES_{USER,PASSWORD,DB,INITDB_ARGS}; do file_env "$name"; done
    has_file='' only_file='' has_user=${POSTGRES_USER:+yes}
    describes_project "$(git rev-parse --show-toplevel 2>/dev/null || pwd)/pagefs.conf" &&
        has_file=yes
    if test -z "$POSTGRES_USER$POSTGRES_DB$POSTGRES_INITDB_ARGS$(compgen -G "$SCRIPTS/*")"; then
        only_file=$has_file
    fi
    file_env POSTGRES_USER postgres
    file_env POSTGRES_DB "$POSTGRES_USER"
}

# choose_pgdata BINDIR: sets $PGDATA to the path that the postgres image of that version has.
choose_pgdata() {
    PG_MAJOR=$("$1/postgres" --version | sed -E 's/^[^0-9]*([0-9]+).*/\1/')
    ((PG_MAJOR < 18)) || : "${PGDATA:=/var/lib/postgresql/$PG_MAJOR/docker}"
    : "${PGDATA:=/var/lib/postgresql/data}"
    export PG_MAJOR PGDATA=${PGDATA%/}
}

# ---- a new cluster -------------------------------------------------------------------------------

# enter_namespace DIRECTORY BINDIR LOCALE: the mounts hide an old volume from the scripts, and hide
# the temporary server from health checks.
enter_namespace() {
    local data=$1 locale=$3 arguments enter become
    test -e "$ARGUMENTS" || die "the container's command must be postgres, to make a cluster"
    mapfile -d '' arguments <"$ARGUMENTS"
    read_variables
    test -z "$only_file" || : "${locale:=C.UTF-8}"
    choose_pgdata "$2"
    PATH=$2:$PATH
    if ! mkdir -p "$PGDATA" 2>/dev/null; then
        say "$PGDATA can't be created, so scripts find the cluster only through \$PGDATA"
        PGDATA=$data
    fi
    mkdir -m 700 "$data"
    if ((EUID == 0)); then
        chown postgres: "$data"
        enter=(unshare -m)
        become=(setpriv --reuid postgres --regid postgres --init-groups)
        export HOME=~postgres
    else
        enter=(unshare -rm)
        become=(unshare --map-user "$EUID" --map-group "$(id -g)")
    fi
    cd /
    # shellcheck disable=SC2016 # the inner shell expands them
    exec "${enter[@]}" sh -ec 'mount --bind "$1" "$PGDATA"; mount -t tmpfs -o mode=1777 none "$2"
        shift 2; exec "$@"' sh "$data" "$SOCKETS" \
        "${become[@]}" "$0" --as-owner "$data" "$locale" "${arguments[@]}"
}

# run_initdb LOCALE
run_initdb() {
    local options=(--no-sync --username "$POSTGRES_USER" ${1:+--locale "$1" -E UTF8})
    test -z "$POSTGRES_PASSWORD" || options+=(--pwfile "$SOCKETS/password")
    eval "options+=($POSTGRES_INITDB_ARGS)" # it is documented as a piece of a command line
    (umask 077 && printf '%s\n' "$POSTGRES_PASSWORD" >"$SOCKETS/password")
    # Its last words are a warning about trust on the socket, which is meant here.
    initdb "${options[@]}" >/dev/null 2> >(sed -n '/"trust"/,$!p' >&2) || die 'initdb has failed'
}

create_database() {
    docker_process_sql -d template1 -q -v name="$POSTGRES_DB" <<'SQL'
select format('create database %I', :'name')
    where not exists (select from pg_database where datname = :'name') \gexec
SQL
}

# A sourced script may end the shell with `exit 0`. The remaining scripts then get a new shell.
run_scripts() {
    local scripts=() begun=0 status
    ! compgen -G "$SCRIPTS/*" >/dev/null || scripts=("$SCRIPTS"/*)
    while ((begun < ${#scripts[@]})); do
        "$0" --scripts "${scripts[@]:begun}" && status=0 || status=$?
        begun=$(wc -l <"$pagefs_progress")
        ((status == 0)) || die "${scripts[begun - 1]} has failed, with exit status $status"
    done
}

# make_movable DIRECTORY: each branch has the cluster at another path, and must have all its parts.
make_movable() {
    local file text link from to
    for file in "$PGDATA"/postgresql{,.auto}.conf; do
        test -f "$file" || continue
        text=$(sed -E 's/^\s*(data_directory|(hba|ident|external_pid)_file)\b/#&/I' "$file")
        rm "$file"
        printf '%s\n' "${text//"'$PGDATA/"/\'}" >"$file"
    done
    for link in "$PGDATA"/pg_tblspc/*; do
        test -L "$link" || continue
        to=tablespaces/${link##*/}
        mkdir -p "$1/../$to"
        mv "$link/PG_${PG_MAJOR}_"* "$1/../$to" # the directory may also have the user's other files
        ln -sfT "../../$to" "$link"
    done
    test -L "$PGDATA/pg_wal" || return 0
    from=$(realpath "$PGDATA/pg_wal") # initdb has insisted that it is empty
    rm "$PGDATA/pg_wal"
    mkdir "$PGDATA/pg_wal"
    mv "$from"/* "$PGDATA/pg_wal"
}

# Clients reach the server through pagefs, which checks their passwords. pagefs itself uses a socket
# that only the cluster's owner can open, and tries passwords at the server's own port.
admit_pagefs() {
    local rules
    rules=$(<"$PGDATA/pg_hba.conf")
    rm "$PGDATA/pg_hba.conf"
    printf '%s\n' 'local all,replication all trust # pagefs dev' \
        'host all all 127.0.0.1/32 md5 # pagefs dev' "$rules" >"$PGDATA/pg_hba.conf"
}

stop_everything() {
    pg_ctl stop -w -D "$PGDATA" -m immediate >/dev/null 2>&1 || true
    trap '' TERM
    kill -- -$$ 2>/dev/null || true # what the scripts have left running keeps the volume busy
}

# initialize DIRECTORY LOCALE ARGUMENT…
initialize() {
    local data=$1 locale=$2
    shift 2
    trap stop_everything EXIT
    test ! -e "$SCRIPTS" || ls "$SCRIPTS/" >/dev/null || die "the user $(id -un) can't list" \
        "$SCRIPTS: on the host, run chmod -R a+rX on the folder that is mounted there"
    say "initializing a cluster of Postgres $PG_MAJOR"
    run_initdb "$locale"
    : "${POSTGRES_HOST_AUTH_METHOD:=$(postgres -C password_encryption "$@")}"
    echo "host all all all $POSTGRES_HOST_AUTH_METHOD" >>"$PGDATA/pg_hba.conf"
    export POSTGRES_HOST_AUTH_METHOD PGPASSWORD=${PGPASSWORD:-$POSTGRES_PASSWORD}
    docker_temp_server_start "$@" || die "Postgres doesn't start"
    create_database
    run_scripts
    ! pg_ctl status -D "$PGDATA" >/dev/null || docker_temp_server_stop
    rm -f "$PGDATA/postmaster.opts"
    umask 077
    make_movable "$data"
    admit_pagefs
}

# ---- the container -------------------------------------------------------------------------------

check_container() {
    local privileges='add "cap_add: [SYS_ADMIN, SYS_PTRACE]"'
    privileges+=' and "security_opt: [apparmor=unconfined]"'
    test -c /dev/fuse || die 'there is no FUSE: add "devices: [/dev/fuse]"'
    if ((EUID == 0)); then
        unshare -m true 2>/dev/null || die "it can't mount: $privileges"
    elif test ! -w /dev/fuse; then
        die "user $EUID may not use /dev/fuse: set \"user: root\". Postgres still runs as postgres"
    elif ! unshare -rm true 2>/dev/null || grep -q '^NoNewPrivs:.1' /proc/self/status; then
        die "user $EUID can't mount: $privileges. If you have, set \"user: root\""
    fi
    test ! -e "$PAGEFS_DEV_DIR" || test -O "$PAGEFS_DEV_DIR" ||
        die "another user has made this volume: set \"user: $(stat -c %u "$PAGEFS_DEV_DIR")\""
}

check_repository() {
    ! git rev-parse --git-dir >/dev/null 2>&1 || return 0
    test ! -f .git || die "$PWD is a linked worktree or a submodule, and its repository isn't" \
        "mounted ($(<.git)): also mount the main .git directory, so that this path leads into it"
    test -e .git || say "warning: $PWD isn't a git repository, so all git branches share one" \
        "database. Mount your repository's top directory there: \"..:$PWD:ro\" if the compose" \
        'file is one level below it'
}

mention_differences() {
    local old
    for old in /var/lib/postgresql{,/data} "${PGDATA-}"; do
        ! mountpoint -q -- "$old" || say "warning: the volume at $old is neither read nor" \
            "written. The data is in ${PAGEFS_DEV_DIR%/*}, which needs a volume. To bring old" \
            'data, give a dump to "pagefs dev init -", and run "pagefs dev reset"'
    done
    test -z "${POSTGRES_INITDB_WALDIR-}" || say 'POSTGRES_INITDB_WALDIR has no effect here'
    case ${POSTGRES_HOST_AUTH_METHOD-} in
    '' | scram-sha-256 | md5) ;;
    password) say 'clients are never asked for a plain password here, but for SCRAM or MD5' ;;
    trust) say 'warning: with trust, whoever reaches the port can log in as any role' ;;
    *) say "POSTGRES_HOST_AUTH_METHOD=$POSTGRES_HOST_AUTH_METHOD has no effect: passwords apply" ;;
    esac
}

# A container with a read-only root can write here, as Postgres needs that. Root trusts these files,
# so the user postgres must be unable to replace them.
make_own_files() {
    local dir=${PAGEFS_DEV_CONF%/*}
    mkdir -p "$SOCKETS"
    if ((EUID == 0)); then chown root: "$SOCKETS" && chmod 1777 "$SOCKETS"; fi
    rm -rf "$dir"
    mkdir -m 755 "$dir" || die "add \"tmpfs: [$SOCKETS]\""
    (umask 077 && touch "$PAGEFS_DEV_CONF" "$PAGEFS_DEV_PASSFILE" "$ARGUMENTS")
    ((EUID != 0)) || chown postgres "$PAGEFS_DEV_PASSFILE"
    (($# == 0)) || printf '%s\0' "$@" >"$ARGUMENTS"
}

# ---- the server's settings -----------------------------------------------------------------------

# set_setting NAME=VALUE
set_setting() {
    [[ $1 =~ ^\ *([A-Za-z0-9_.-]+)=(.*)$ ]] || die "postgres -c $1: it must be NAME=VALUE"
    local name=${BASH_REMATCH[1],,}
    settings[${name//-/_}]=${BASH_REMATCH[2]}
}

# read_arguments ARGUMENT…: those of postgres.
read_arguments() {
    local OPTIND option
    while getopts :B:c:d:D:eFh:ik:lN:p:S:-: option; do
        case $option in
        c | -) set_setting "$OPTARG" ;;
        B) settings[shared_buffers]=$OPTARG ;;
        e) settings[datestyle]=euro ;;
        F) settings[fsync]=off ;;
        h) settings[listen_addresses]=$OPTARG ;;
        i) settings[listen_addresses]='*' ;;
        l) settings[ssl]=on ;;
        N) settings[max_connections]=$OPTARG ;;
        p) settings[port]=$OPTARG ;;
        S) settings[work_mem]=$OPTARG ;;
        :) die "postgres -$OPTARG: its value is missing" ;;
        '?') say "postgres -$OPTARG has no effect here: give settings as -c NAME=VALUE" ;;
        *) say "postgres -$option has no effect here" ;;
        esac
    done
    ((OPTIND > $#)) || die "postgres ${!OPTIND}: it must be an option"
}

# read_config FILE: a file like postgresql.conf. The cluster's own file applies anyway.
read_config() {
    local text name value other blank='[[:space:]]'
    local quoted="'(([^'\\\\]|''|\\\\.)*)'"
    local pattern="^$blank*([A-Za-z0-9_.]+)$blank*=?$blank*($quoted|[^[:space:]#]+)"
    case $1 in
    "${PGDATA:-/var/lib/postgresql/data}"/* | /var/lib/postgresql/*/docker/*)
        reads_own_config=yes && return
        ;;
    esac
    test -f "$1" || die "there is no configuration file $1: does it exist on the host?"
    while IFS= read -r text || test -n "$text"; do
        [[ $text =~ $pattern ]] || continue
        name=${BASH_REMATCH[1],,} value=${BASH_REMATCH[2]}
        [[ $value != \'* ]] || value=$(sed -E "s/''/'/g; s/\\\\(.)/\\1/g" <<<"${BASH_REMATCH[3]}")
        [[ $name != include* || $value == /* ]] || value=${1%/*}/$value
        case $name in
        include) read_config "$value" ;;
        include_if_exists) test ! -e "$value" || read_config "$value" ;;
        include_dir) for other in "$value"/*.conf; do
            test ! -e "$other" || read_config "$other"
        done ;;
        *) settings[$name]=$value ;;
        esac
    done <"$1"
}

# read_settings ARGUMENT…: a config_file replaces the one that initdb has written, so what initdb
# has chosen returns to Postgres' built-in defaults. The arguments override that file.
read_settings() {
    local name
    read_arguments "$@"
    test -n "${settings[config_file]-}" || return 0
    read_config "${settings[config_file]}"
    read_arguments "$@" 2>/dev/null
    unset 'settings[config_file]'
    test -z "${reads_own_config-}" || return 0
    : "${settings[default_text_search_config]=pg_catalog.simple}" "${settings[datestyle]=iso, mdy}"
    for name in timezone log_timezone; do : "${settings[$name]=GMT}"; done
    for name in lc_{monetary,numeric,time}; do : "${settings[$name]=C}"; done
}

# Sets $host and $port, and removes the settings that pagefs chooses for each server.
take_address() {
    local name
    port=${settings[port]-${PGPORT:-5432}} host=${settings[listen_addresses]-*}
    case $host in
    *'*'* | *0.0.0.0*) host='*' ;;
    '' | localhost*) host=127.0.0.1 ;;
    *) host=${host%%,*} ;;
    esac
    for name in "${!settings[@]}"; do
        case $name in
        port | listen_addresses) ;;
        ssl_*) say "clients see a self-signed certificate, whatever $name says" && continue ;;
        logging_collector | unix_socket_* | data_directory | hba_file | ident_file | external_pid_*)
            say "the setting $name has no effect here"
            ;;
        *) continue ;;
        esac
        unset "settings[$name]"
    done
}

# ---- what each start applies ---------------------------------------------------------------------

# line FORMAT VALUE
line() {
    [[ $2 != *[$'\r\n']* ]] || die "a value has a line break, in: $1"
    # shellcheck disable=SC2059
    printf "$1\n" "'${2//\'/\'\'}'"
}

# Prints a file like pagefs.conf.
describe() {
    local name
    echo "port = $port"
    line '[role %s]' "$POSTGRES_USER"
    echo 'superuser = yes'
    test -z "$POSTGRES_PASSWORD" || line 'password = %s' "$POSTGRES_PASSWORD"
    test -n "$only_file" || line '[database %s]' "$POSTGRES_DB"
    [[ ! $has_file || ! $has_user ]] || line 'owner = %s' "$POSTGRES_USER"
    echo '[settings]'
    for name in "${!settings[@]}"; do line "$name = %s" "${settings[$name]}"; done
}

# start ARGUMENT…: those of postgres.
start() {
    local -A settings=()
    read_variables
    read_settings "$@"
    take_address
    check_container
    check_repository
    [[ $POSTGRES_PASSWORD || $has_file || ${POSTGRES_HOST_AUTH_METHOD-} == trust ]] ||
        test -e "$PAGEFS_DEV_DIR/project.json" ||
        die 'set POSTGRES_PASSWORD, or describe the project in pagefs.conf'
    mention_differences
    make_own_files "$@"
    describe >"$PAGEFS_DEV_CONF"
    # The variables get their defaults again when a cluster is made.
    test -n "$has_user" || unset POSTGRES_USER
    test -z "$only_file" || unset POSTGRES_DB
    trap '' HUP # it tells Postgres to reload its configuration, and must not end the container
    # The URL has the password, which doesn't belong in the container's log.
    exec pagefs dev up --foreground --listen "$host:$port" --insecure >/dev/null
}

# source_scripts FILE…
source_scripts() {
    local pagefs_script
    for pagefs_script; do
        echo >>"$pagefs_progress"
        docker_process_init_files "$pagefs_script"
    done
}

_main() {
    case ${1-}/${2-} in
    --initdb/*) enter_namespace "${@:2}" ;;
    --as-owner/*) initialize "${@:2}" ;;
    --scripts/*) source_scripts "${@:2}" ;;
    postgres/--version | postgres/-V | postgres/--help)
        exec "$(printf '%s\n' /usr/lib/postgresql/*/bin/postgres | sort -V | tail -n1)" "$2"
        ;;
    postgres/*) start "${@:2}" ;;
    / | -*) start "$@" ;;
    *) exec "$@" ;;
    esac
}

# A script may source this file for its functions.
! (return 0 2>/dev/null) || return 0
_main "$@"
