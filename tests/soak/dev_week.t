#!/bin/bash
# soak: only by name
# A developer's week of switches, worktrees and reviews, once with Gitea (Go) and once with Unleash
# (Node). Both are unmodified, run their own migrations, and use their committed settings. The
# oracle is their own API. Unleash is also upgraded by a major version, which changes its schema.
#
#     APPS=DIR, which every user can read, after:
#     micromamba create -p DIR/gitea -c conda-forge --no-deps gitea=1.25.5
#     npm install --prefix DIR/unleash-5 --ignore-scripts unleash-server@5.12.8
#     npm install --prefix DIR/unleash-6 --ignore-scripts unleash-server@6.10.1
# shellcheck source=tests/sh/dev_lib.sh
. "$(dirname "$0")/../sh/dev_lib.sh"
test -d "${APPS-}/gitea" || skip_all 'needs APPS: see the top of this file'
APPS=$(realpath "$APPS")
need curl node
developer

# api PATH [OPTION...]: calls the application that listens at the port $http.
api() {
    curl -sS --fail-with-body --noproxy '*' --max-time 60 -H 'Content-Type: application/json' \
        "${@:2}" "http://127.0.0.1:$http/$1"
}

# Each application has these functions:
#
#     _settings      writes the files that its team commits
#     _spawn         starts the checked-out version
#     _is_up         succeeds once it answers
#     _seed          creates what the next two need
#     _add NAME      stores a name
#     _names         prints the stored names, one a line

gitea_settings() {
    me tee app.conf >/dev/null <<'INI'
[database]
DB_TYPE = postgres
HOST = localhost:5432
NAME = gitea
USER = gitea
PASSWD = secret
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = 3000
DISABLE_SSH = true
[security]
INSTALL_LOCK = true
INI
}
gitea=$APPS/gitea/bin/gitea
gitea_spawn() {
    # Gitea writes generated secrets into its settings, so it gets a copy.
    me install -D app.conf "$PWD.data/custom/conf/app.ini"
    spawn "${as_me[@]}" "$gitea" --work-path "$PWD.data" web
}
gitea_is_up() { api api/healthz; }
gitea_api() { api "api/v1/$1" -u ann:password1 "${@:2}"; }
gitea_seed() {
    me "$gitea" --work-path "$PWD.data" admin user create --admin --username ann \
        --password password1 --email ann@example.org &&
        gitea_api orgs -d '{"username": "team"}'
}
gitea_add() { gitea_api orgs/team/labels -d "{\"name\": \"$1\", \"color\": \"#00aabb\"}"; }
gitea_names() { gitea_api orgs/team/labels | jq -r '.[].name'; }

unleash_settings() {
    echo 5 | me tee version >/dev/null
    me tee app.conf >/dev/null <<'ENV'
DATABASE_URL=postgres://unleash:secret@localhost:5432/unleash
DATABASE_SSL=false
HTTP_HOST=127.0.0.1
HTTP_PORT=3000
AUTH_TYPE=none
CHECK_VERSION=false
SEND_TELEMETRY=false
ENV
}
unleash_spawn() {
    local settings
    mapfile -t settings <app.conf
    spawn "${as_me[@]}" "${settings[@]}" "$(command -v node)" \
        "$APPS/unleash-$(<version)/node_modules/unleash-server/dist/server.js"
}
unleash_is_up() { api health; }
unleash_seed() { :; }
unleash_add() { api api/admin/projects/default/features -d "{\"name\": \"$1\"}"; }
unleash_names() { api api/admin/projects/default/features | jq -r '.features[].name'; }

# ---- steps, for the application $app ---------------------------------------------------------

# start: sets $server.
start() {
    "${app}_spawn"
    server=$!
    wait_for 120 is_up_or_ended
    quietly "${app}_is_up" || bail "$app doesn't start: $(tail "$T/spawn.$server.log")"
}
is_up_or_ended() { ended "$server" || "${app}_is_up"; }
stop() { end_process TERM "$server"; }

add() { ok "$app: stores '$1'" "${app}_add" "$1"; }
names() { "${app}_names" | sort | paste -sd ' '; }
shows() { outputs "$app: $2" "$1" names; } # NAMES WHY
columns() { at "$url" 'select count(*) from information_schema.columns'; }

# colleague BRANCH FILE TEXT: commits that on a branch from the team's main.
colleague() (
    cd "$T/home/$app-team" || exit
    git switch -qC "$1" main
    echo "$3" | me tee "$2" >/dev/null
    git add "$2"
    commit "$1"
)

monday_clone() {
    repository "$app-team"
    "${app}_settings"
    me tee pagefs.conf >/dev/null <<INI
port = 5432

[role $app]
password = secret

[database $app]
owner = $app
INI
    git add .
    commit settings
    git clone -q . "../$app" && cd "../$app" || bail 'no clone'
    repositories+=("$PWD")

    url=postgresql://$app:secret@127.0.0.1:5432/$app
    outputs "$app: a fresh clone gets the database of its settings" "$url" dev up
    start
    quietly "${app}_seed" || bail 'no first data'
    add base
}

tuesday_switches() {
    local round
    git switch -qc feature/login
    shows base "a new branch has main's data"
    add login
    commit login
    for round in {1..10}; do
        git switch -q main
        shows base "main keeps its data, round $round"
        git switch -q feature/login
        shows 'base login' '... and so does the branch'
    done
    git switch -q main
}

wednesday_worktree() {
    local server own_url port
    git worktree add -q -b hotfix "../$app-hotfix" && cd "../$app-hotfix" || bail 'no worktree'
    me sed -i s/3000/3001/ app.conf
    "${app}_spawn"
    ok "$app: in a worktree, the committed port is refused" \
        wait_for 60 grep -q 'pagefs dev up' "$T/spawn.$!.log"
    end_process TERM $!

    own_url=$(dev up 2>/dev/null) || bail 'no address for the worktree'
    port=${own_url##*:}
    me sed -i "s/5432/${port%/*}/" app.conf
    http=3001 start
    http=3001 add hotfix
    http=3001 shows 'base hotfix' 'the worktree has its own data'
    shows base '... while the first server still has that of main'
    stop

    cd "../$app" || bail 'no clone'
    git worktree remove --force "../$app-hotfix"
    git switch -q hotfix
    shows 'base hotfix' "the branch's data outlives its worktree"
    git switch -q main
}

thursday_review() {
    local old_columns
    old_columns=$(columns)
    colleague proposal README 'a pull request from before the upgrade'
    colleague main version 6
    git pull -q
    stop
    start
    test "$app" != unleash || ok "$app: the upgrade adds columns" \
        test "$(columns)" -gt "$old_columns"
    add upgraded

    # The branch has another version of the program, so this switch needs a restart.
    stop
    git switch -q proposal
    start
    shows base 'an older pull request gets the data of its time'
    outputs "$app: ... and the schema" "$old_columns" columns
    add review
    stop
    git switch -q main
    start
    shows 'base upgraded' 'the review has left main alone'
}

friday_mistake_and_cleanup() {
    ok "$app: a snapshot" me pagefs snapshot create before
    add mistake
    ok "$app: a reset to it" dev reset --from before
    shows 'base upgraded' '... takes the mistake back under the running server'

    git branch -qD feature/login hotfix proposal
    diag "$app, before pruning: $(dev list | grep ^size)"
    ok "$app: prune" dev prune
    stop
    ok "$app: the weekend" dev stop
    outputs "$app: the same URL afterwards" "$url" dev up
    start
    shows 'base upgraded' '... and the same data'
    stop
    diag "$app, at the end: $(dev list | grep ^size)"
    quietly dev stop
}

http=3000
for app in gitea unleash; do
    monday_clone
    tuesday_switches
    wednesday_worktree
    thursday_review
    friday_mistake_and_cleanup
done
done_testing
