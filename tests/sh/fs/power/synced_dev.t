#!/bin/bash
# tier: full
# pagefs dev makes the secrets durable that its URLs are made from, and the databases that it keeps.
. "$(dirname "$0")/../../lib.sh"
need_postgres
. "$(dirname "$0")/trace.sh"

export HOME=$T/home XDG_DATA_HOME=$T/data
unset PGHOST PGUSER PGDATABASE
mkdir "$T/home" "$T/data" "$T/shop" && cd "$T/shop" || bail 'no project'
stop_project() { # before clean_up takes its mount away
    local status=$?
    pagefs dev stop >/dev/null 2>&1
    return "$status"
}
trap 'stop_project; clean_up' EXIT
echo 'CREATE TABLE public.orders (id int);' >shop.dump
quietly "${traced_alone[@]}" pagefs dev init shop.dump || bail 'no database'
durable 'its choices' '.*/dev.json'
forget_trace
quietly "${traced_alone[@]}" pagefs dev up || bail 'no address'
durable 'its address' '.*/project.json'
forget_trace
# shellcheck disable=SC2016 # the run's variables
quietly "${traced_alone[@]}" pagefs dev run -- sh -c '
    psql -Xqc "create database kept" && pagefs branch protect "$PAGEFS_DB"' || bail 'no run'
durable "a protected run's databases, once they are in the volume" '.*/pagefs.scratch' \
    --journal '.*/mount/.*' --before 'remove .*/pagefs.scratch'
done_testing
