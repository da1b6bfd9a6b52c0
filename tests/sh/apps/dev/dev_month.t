#!/bin/bash
# tier: integration
# A month of work on a site made of Django's own applications, as an ordinary user. Its server is
# started once, with the URL from .env, and keeps its connection between requests. Postgres 15 is
# the old version, and another is installed.
. "$(dirname "$0")/../../dev_lib.sh"
choose_postgres_since 17
older=$(unpacked_postgres 15)
test -x "$older/postgres" || skip_all 'needs tests/fetch-postgres.sh 15'
developer
need django-admin curl

cat >"$T/settings.py" <<'PY'
from urllib.parse import urlsplit

url = urlsplit(open(".env").read().strip().removeprefix("DATABASE_URL="))
DATABASES = {"default": {
    "ENGINE": "django.db.backends.postgresql", "HOST": url.hostname, "PORT": url.port,
    "USER": url.username, "PASSWORD": url.password, "NAME": url.path[1:], "CONN_MAX_AGE": None}}
INSTALLED_APPS = ["django.contrib." + app for app in
                  "contenttypes auth sessions messages admin sites flatpages redirects".split()]
MIDDLEWARE = ["django.contrib.sessions.middleware.SessionMiddleware",
              "django.contrib.auth.middleware.AuthenticationMiddleware",
              "django.contrib.messages.middleware.MessageMiddleware"]
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "OPTIONS": {
    "context_processors": ["django.contrib.auth.context_processors.auth"],
    "loaders": [("django.template.loaders.locmem.Loader",
                 {"flatpages/default.html": "{{ flatpage.content }}"}),
                "django.template.loaders.app_directories.Loader"]}}]
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
SILENCED_SYSTEM_CHECKS = ["admin.E404", "admin.W411"]
SECRET_KEY, SITE_ID, ROOT_URLCONF, ALLOWED_HOSTS, STATIC_URL = "test", 1, "urls", ["*"], "/static/"
PY
cat >"$T/urls.py" <<'PY'
from django.contrib import admin
from django.urls import include, path

urlpatterns = [path("admin/", admin.site.urls), path("", include("django.contrib.flatpages.urls"))]
PY
django=(env "PYTHONPATH=$T" DJANGO_SETTINGS_MODULE=settings DJANGO_SUPERUSER_PASSWORD=secret
    django-admin)
manage() { me "${django[@]}" "$@"; }

site=http://127.0.0.1:8000
# The request that finds its connection ended fails, as after a restart of Postgres.
get() { curl -fs -b "$T/cookies" -c "$T/cookies" "$site$1"; }
page() { get /about/ || get /about/; }
post() {
    { get "$1" || get "$1"; } >/dev/null &&
        test "$(curl -s -o /dev/null -w '%{http_code}' -b "$T/cookies" -c "$T/cookies" -d "$2" \
            -d "csrfmiddlewaretoken=$(awk '$6 == "csrftoken" { print $7 }' "$T/cookies")" \
            "$site$1")" = 302
}
pages=/admin/flatpages/flatpage
edit() { post "$pages/${2:-1/change}/" "url=/about/&title=a&sites=1&content=$1"; }
content='select content from django_flatpage'

# ---- the first day: no dump yet ------------------------------------------------------------------

says '://app:.*/shop$' 'a new project' dev init --role app --pg-bindir "$older" || bail 'no project'
url=$(dev up) && echo "DATABASE_URL=$url" >.env || bail 'no address'
ok 'its migrations' manage migrate || bail 'no tables'
quietly manage createsuperuser --noinput --username ada --email ada@example.org
spawn setpriv --reuid nobody --regid nogroup --clear-groups "${django[@]}" runserver --noreload \
    --nothreading
server=$!
wait_for 120 get /admin/login/ || bail "no server: $(<"$T/spawn.$server.log")"
ok 'a login' post /admin/login/ 'username=ada&password=secret&next=/admin/'
ok 'a page is written' edit main add
echo base >notes && git add notes && commit notes

# ---- a feature -----------------------------------------------------------------------------------

git switch -qc wip
outputs "a new branch begins with main's data" main page
ok '... and its login' edit feature
ok 'its migration drops a table' manage migrate redirects zero
says $'\n-CREATE TABLE public.django_redirect' '... as diff shows' dev diff
echo feature >notes && git add notes && commit feature
git switch -q main
outputs 'main has its own page' main page
ok '... and its table' at "$url" 'table django_redirect'
echo main >notes && git add notes && commit main
git branch -m wip feature/about && git switch -q feature/about
outputs 'a renamed branch keeps its data' feature page

git rebase main >/dev/null 2>&1
ok 'a rebase stops at a conflict' test -d .git/rebase-merge
ok '... and works on the database of its branch' edit rebased
git checkout -qf main
outputs '... but a checkout in the middle of it does not' main page
git rebase --abort && git rebase -qXtheirs main
outputs '... and afterwards the branch has what was written' rebased page

git switch -qc stacked
outputs 'a branch of that branch' rebased page
for step in 1 2 3 4; do commit "step $step"; done
quietly git bisect start HEAD HEAD~4
ok 'a step of a bisect changes a copy' edit spoilt
quietly git bisect good
outputs '... and the next has a fresh one' rebased page
git switch -q main 2>/dev/null
outputs '... also if main is visited meanwhile' main page
quietly git bisect reset
outputs '... and the branch is as it was' rebased page

# ---- a fix in a second worktree, and a job of CI -------------------------------------------------

git worktree add -qb fix ../fix main && cd ../fix || bail 'no worktree'
second=$(dev up)
outputs 'a second worktree has an address of its own' main at "$second" "$content"
git switch -q --detach feature/about
outputs "a detached HEAD has its commit's data" rebased at "$second" "$content"
ok '... and a job its own copy' dev run -- psql -Xc 'drop table django_flatpage cascade'
cd ../shop && git worktree remove --force ../fix
ok 'the address ends with its worktree' wait_for 60 is_down "$second"

# ---- the feature is merged -----------------------------------------------------------------------

own=$(dev url feature/about)
git branch -qD feature/about fix
ok "a deleted branch's server stops by itself" wait_for 60 is_down "$own"
says 'feature/about +stopped .* its git branch is deleted' '... and it is shown' dev list
says 'would delete feature/about' '... and can be pruned' dev prune --dry-run
quietly dev prune
json '[.databases[] | select(.kind != "kept").name]' '["main","stacked"]' '... with the others' \
    dev list --json
outputs '... though a branch was made from it' rebased page

# ---- a newer dump, and a mistake -----------------------------------------------------------------

git switch -q main
at "$url" "update django_flatpage set content = 'production'"
"$older/pg_dump" -Fc "$url" >new.dump && edit mine && before=$(now)
outputs 'a dump from production' "$url" dev init new.dump
outputs '... changes no database' mine page
quietly dev reset
outputs '... until a reset' production page
quietly dev reset --from "@$before"
outputs '... which can be taken back' mine page

# ---- a power cut, and an upgrade -----------------------------------------------------------------

project=$(project_dir)
end_process KILL "$(listener_of "$url")"
for file in $(me sh -c "ls '$project'/mount/branches/*/data/postmaster.pid"); do
    pg_kill9 "$(me head -n1 "$file")"
done
kill9_daemon "$project/volume"
ok 'after a power cut, one command anywhere' me env -C / pagefs dev up --all
outputs '... brings the site back' mine page

mkdir "$T/broken" && cp -s "$PGBIN"/{postgres,initdb} "$T/broken"
fails 1 'upgrading the import' 'an upgrade that fails' dev upgrade --pg-bindir "$T/broken"
outputs '... changes nothing' mine page
json .upgraded '["imported","stacked","main"]' 'one command upgrades' dev upgrade --json ||
    diag "$err"
outputs '... main' mine page
says "^$PGMAJOR" '... to the installed version' at "$url" 'show server_version'
edit upgraded
says django_flatpage '... with a log' dev log --kind update
outputs '... whose past is still there' mine dev psql "@$before" -XAtc "$content"
git switch -q stacked
outputs '... another branch' rebased page
quietly dev reset
outputs '... and the import' production page
ok 'the server has run all month' alive "$server"
done_testing
