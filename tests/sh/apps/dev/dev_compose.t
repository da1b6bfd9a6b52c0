#!/bin/bash
# tier: integration
# The container's guide, pasted into a project that has the postgres image, under Docker Compose.
# The image is that of dev_container.t.
. "$(dirname "$0")/../../podman_lib.sh"
need git tini dockerd docker-compose

# ---- a Docker of our own -------------------------------------------------------------------------

export DOCKER_HOST=unix:///run/docker.sock
PATH=/usr/bin:$PATH # a newer client than Debian's may refuse its daemon
test ! -d /etc/docker || mount -t tmpfs tmpfs /etc/docker
mknod -m 666 /run/fuse c 10 229 && mount --bind /run/fuse /dev/fuse # as on a desktop
spawn dockerd --data-root "$T/docker" --storage-driver vfs --cgroup-parent "${T##*/}" \
    --default-ulimit nofile=4096:4096
dockerd=$!
stop_docker() {
    local status=$?
    docker ps -q | xargs -r docker kill >/dev/null
    end_process TERM "$dockerd"
    return "$status"
}
trap 'stop_docker; remove_containers; clean_up' EXIT
wait_for 60 docker info >/dev/null 2>&1 || bail "$(<"$T/spawn.$dockerd.log")"

borrowed=''
if test -n "${DEV_IMAGE-}"; then
    quietly docker load -i "$DEV_IMAGE"
else
    borrowed="- /usr:/usr:ro"$'\n'"      - $PAGEFS_BIN:/opt/bin:ro"
    write_dev_image
    quietly docker build -t localhost/pagefs-dev -f "$T/Containerfile" .
fi || bail 'no image'

# ---- the project ---------------------------------------------------------------------------------

block() { sed -n "/^\`\`\`$1/,/^\`\`\`\$/{/^\`\`\`/!p}" "$top/$2"; } # LANGUAGE PAGE
guide=docs/guides/dev-container.md

git() { command git -c user.name=a -c user.email=a@example.org "$@"; }
cd "$T/project" && git init -qb main && git commit -q --allow-empty -m first || bail 'no git'
echo 'create table items (n int); insert into items values (1);' >init.sql
cat >compose.yaml <<END
services:
  db:
    image: postgres:15
    environment: {POSTGRES_USER: app, POSTGRES_PASSWORD: secret, POSTGRES_DB: shop}
    ports: ['127.0.0.1:5432:5432']
    volumes:
      - old:/var/lib/postgresql/data
      - ./init.sql:/docker-entrypoint-initdb.d/init.sql:ro
      $borrowed
    healthcheck: {test: [CMD, pg_isready, -U, app], interval: 1s, retries: 300}
volumes:
  old:
END
block yaml $guide >compose.override.yaml

state() {
    docker inspect -f '{{.State.Status}} {{.State.Health.Status}}' "$(docker-compose ps -q)"
}
has_decided() { test "$(state)" != 'running starting'; }
up() {
    docker-compose up -d && wait_for 120 has_decided && test "$(state)" = 'running healthy' ||
        ! docker-compose logs
}
ask() { "$PGBIN/psql" -XAtqw postgresql://app:secret@127.0.0.1:5432/shop -c "$1"; }
total='select sum(n) from items'

ok 'the pasted file starts' up
outputs '... and once it is healthy, the script has run' 1 ask "$total"
says 'neither read nor written' 'the log names the old volume' docker-compose logs
outputs '... which stays empty' '' ls -A "$T/docker/volumes/project_old/_data"
git switch -qc feature && ask 'insert into items values (2)' &&
    git commit -q --allow-empty -m second && git switch -q main
outputs 'each git branch has its data' 1 ask "$total"
git merge -q feature
outputs 'a merge changes no data' 1 ask "$total"
quietly docker-compose exec -T db pagefs dev reset --from feature
outputs '... until the user takes it' 3 ask "$total"
quietly docker-compose down
ok 'a new container starts' up
outputs '... with the data' 3 ask "$total"

ask 'insert into items values (4)'
block sh $guide | sed 's/docker compose/docker-compose/' >"$T/old-data.sh"
ok "the guide's commands load a dump" sh -e "$T/old-data.sh"
outputs '... with its rows' 7 ask "$total"
quietly docker-compose down -v

mkdir deploy && mv compose*.yaml init.sql deploy && cd deploy || exit
sed -i 's,- \.:/repo,- ..:/repo,' compose.override.yaml
sed -i '/image:/a\    user: postgres' compose.yaml
ok 'it starts in a subdirectory, as another user' up
git switch -qc other && ask 'insert into items values (8)' && git switch -q main
outputs '... and has branches' 1 ask "$total"
done_testing
