#!/bin/bash
# tier: full
# pagefs dev up --foreground, as a service manager runs it, and its health check.
. "$(dirname "$0")/../../dev_lib.sh"
developer

printf '%s\n' 'port = 6001' '[database shop]' 'dump = shop.dump' '[role app]' 'password = a' \
    'superuser = yes' >pagefs.conf
url=postgresql://app:a@127.0.0.1:6001/shop

# serve [OPTION…]: sets $job, $pid and $log.
serve() {
    # shellcheck disable=SC2016 # for the inner shell
    spawn me sh -c 'echo $$ >~/pid; exec pagefs dev up --foreground "$@"' _ "$@"
    job=$! log=$T/spawn.$!.log
    wait_for 120 grep -q 'ready to accept connections' "$log" || bail "$(<"$log")"
    pid=$(<"$T/home/pid")
}
# ends_with CODE NAME
ends_with() {
    wait_for 60 ended "$pid" || kill -KILL "$pid"
    wait "$job"
    is "$? $(grep -c "$dir/mount" /proc/mounts) $(ss -Hltn | wc -l)" "$1 0 0" "$2" ||
        diag "$(<"$log")"
}

serve
dir=$(project_dir)
ok 'it is healthy' dev up --check
fails 1 'another .* serves this worktree' '... and runs only once' dev up --foreground
git switch -qc other
at "$url" 'insert into orders values (4)'
run at "$url" 'table misspelt'
ok "it shows a later server's log" wait_for 60 grep -q '"misspelt" does not exist' "$log"
quietly dev up --idle 1h
kill -TERM "$pid"
ends_with 0 'a signal stops everything'

echo "\\! touch $T/home/ran" >theirs.sql
printf '%s\n' '[database theirs]' 'init = theirs.sql' >>pagefs.conf
serve --untrusted
ok '... cleanly' grep -q 'database system was shut down' "$log"
not_ok '--untrusted runs no script' test -e "$T/home/ran"
kill -KILL "$pid" && wait "$job"
serve --untrusted
kill -KILL "$(listener_of "$url" | head -n1)"
ends_with 1 'after a kill it takes over, and fails with its address'
fails 1 "isn't served" '... which is unhealthy' dev up --check
serve --untrusted
kill9_daemon "$dir/volume"
ends_with 1 'it fails with its mount'

quietly dev up --untrusted
outputs 'the data has survived' 4 at "$url" "$count"
quietly dev stop other
echo 'nonsense' >>pagefs.conf
fails 1 'pagefs.conf:9' "a server that can't start is unhealthy" dev up --check
done_testing
