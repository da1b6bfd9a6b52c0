#!/bin/bash
# tier: integration
# long: yes
# A mount whose volume is in S3, while requests come to harm in every way, and while the store is
# down: never a wrong byte, nothing that was written is lost, and all is sent when it is over.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../radosgw.sh"
need_mounts
need python3 jq
tools=$(cd "$(dirname "$0")/../../../tools" && pwd)
need_s3
test "$s3_own" = yes || skip_all 'harm is done to a store of its own only'
s=s3://$s3_bucket/volume m=$T/m

proxy_port=$(free_port)
"$tools/faultproxy.py" "$proxy_port" "${s3_endpoint#http://}" "$T/harm" >"$T/proxy.log" 2>&1 &
proxy=$!
adopt "$proxy"
wait_for 60 grep -q ready "$T/proxy.log" || bail "no proxy: $(<"$T/proxy.log")"
export AWS_ENDPOINT_URL_S3=http://127.0.0.1:$proxy_port

# on MACHINE DIR [,OPTION…]: mounts the volume there as that machine does.
on() {
    local machine=$T/$1 dir=$2 id
    mkdir -p "$dir"
    if ! mount.pagefs "$s" "$dir" -o "local=$machine,cache_dir=$T/cache,cache_size=64${3-}" \
        -o "journal_upload_interval=1,memtable=1,flush_journal=4,log=$machine.log" \
        </dev/null >>"$machine.log" 2>&1; then
        diag "$(tail -n5 "$machine.log")"
        return 1
    fi
    id=$(daemon_pid "$machine")
    test -z "$id" || { daemon_of[$dir]=$id && adopt "$id"; }
}
home() { pagefs status -j -V "$T/$1" | jq -e ".home | $2"; }
sent() { home "$1" '.lag_bytes == 0 and .published_s > 0 and .error == ""'; }
since() { echo $(((${EPOCHREALTIME/./} - ${1/./}) / 1000)); } # in ms

# ---- requests come to harm -----------------------------------------------------------------------

# load: written, merged and branched; what a file holds follows from its name.
n=0
load() {
    n=$((n + 1))
    rm -f "$m/branches/main/$((n - 3))"
    test "$n" -le 3 || rm -r "$m/branches/b$((n - 3))"
    content "$n" >"$m/branches/main/$n" && mkdir "$m/branches/b$n" &&
        right "$n" "$m/branches/b$n" && echo "$n" >"$m/branches/b$n/own" &&
        sync "$m/branches/main/$n" "$m/branches/b$n/own"
}
content() { head -c 2500000 < <(yes "this is file $1"); }
right() { content "$1" | cmp - "$2/$1"; }
# cold N: read by another machine, which has nothing.
cold() {
    local code
    mkdir -p "$T/ro"
    rm -rf "$T/cold"
    mount.pagefs "$s" "$T/ro" -o "ro,local=$T/reader,cache_dir=$T/cold,cache_size=64" \
        </dev/null || return
    right "$1" "$T/ro/branches/main" && test "$(<"$T/ro/branches/b$1/own")" = "$1"
    code=$?
    umount "$T/ro"
    return "$code"
}

ok 'a volume in S3' mkfs.pagefs "$s"
on a "$m" ,store_timeout=12s || bail 'no mount'
load && wait_for 60 sent a || fail 'something to read'
for kind in refuse cut-request cut-reply lose-reply 500 503 429 late-500 short short-length html \
    flip flip-request duplicate; do
    began=$EPOCHREALTIME
    echo "$kind 4" >"$T/harm"
    ok "$kind: written" load
    wrote=$(since "$began")
    ok '... sent' wait_for 60 sent a
    ok '... read' cold "$n"
    diag "written in $wrote ms, all in $(since "$began") ms"
done
for harm in '503 2 DELETE' 'lose-reply 2 DELETE' 'cut-reply 2 GET'; do
    echo "$harm" >"$T/harm"
    ok "$harm: what isn't needed any more is removed" pagefs gc -V "$T/a"
done
not_ok 'nothing of it was worth a warning' grep -v level=info "$T/a.log"
echo 'hang 8 PUT' >"$T/harm"
ok 'no answer to some: written' load
ok '... sent' wait_for 90 sent a
rm "$T/harm"

# ---- it doesn't want us --------------------------------------------------------------------------

umount_vol "$m"
on a "$m" ,store_timeout=12s,max_upload_lag=never || bail 'no mount'

admin() { radosgw-admin -c "$ceph/conf" -n client.admin "$@" >>"$ceph/log" 2>&1; }
fails 1 "has no bucket 'nothing'" 'a bucket that is not there' mkfs.pagefs s3://nothing/there
fails 1 'SignatureDoesNotMatch' 'wrong keys' env AWS_SECRET_ACCESS_KEY=x mkfs.pagefs "$s-2"
ok 'a right is lost' admin user suspend --uid=tests
load || fail 'written'
ok '... the status says so' wait_for 60 home a '.error | test("refuses: 403 UserSuspended")'
ok '... and the log' grep "can't be uploaded.*refuses: 403" "$T/a.log"
ok '... it is given back' admin user enable --uid=tests
ok '... and all is sent' wait_for 60 sent a

limit() { admin quota "$@" --quota-scope=bucket --bucket="$s3_bucket"; }
limit set --max-objects=1 && limit enable || fail 'a quota'
load || fail 'written'
ok 'the store is full: the status says so' wait_for 60 home a '.error | test("quota is used up")'
ok '... what is here is read' right "$n" "$m/branches/main"
limit disable || fail 'no quota'
ok '... and all is sent when there is room' wait_for 60 sent a

# ---- the store is down ---------------------------------------------------------------------------

kill -STOP "$(s3_daemon osd)"
ok 'the disk of the store stands still: written' load
is_silent() { pagefs status "$T/a" | grep "PROBLEM .*doesn't answer"; }
ok '... the status says so' wait_for 60 is_silent
kill -CONT "$(s3_daemon osd)"
ok '... and sent when it goes on' wait_for 60 sent a
if test -n "$s3_full"; then
    end_process KILL "$(s3_daemon osd.1)"
    ok 'one disk of three is lost: written' load
    ok '... sent' wait_for 60 sent a
    ok '... and read' cold "$n"
fi
end_process KILL "$(s3_daemon rgw)"
ok 'the store is down: written' load
began=$EPOCHREALTIME
like "$(on_terminal pagefs umount "$m")" \
    "still being sent, [3-9] s.*some writes couldn't be uploaded to $s. They stay in $T/a" \
    '... unmounted, and told why that takes long'
ok "... in $(since "$began") ms" test "$(since "$began")" -lt 20000
ok '... and all is over then' wait_for 60 ended "${daemon_of[$m]}"
like "$(tail -n3 "$T/a.log")" "some writes couldn't be uploaded to $s. They stay in $T/a" \
    '... and the log says so'
like "$(pagefs status "$T/a")" "aren't uploaded yet.*NO ANSWER.*offline" \
    '... the status says what is known'
prints 1 'option offline' '... not mounted' on a "$m" ,store_timeout=4s
like "$(tail -n1 "$T/a.log")" 'option offline' '... but told of another way'
mount.pagefs "$s" "$m" -o "local=$T/a,store_timeout=60s" 2>"$T/.waits" &
waiting=$!
# It is told after 2 s of its 60; a mount with less patience may have given up by then.
ok '... and told why that takes long' wait_for 60 grep -E \
    "^mount.pagefs: waiting for $AWS_ENDPOINT_URL_S3: .* \([1-5][0-9] s more at most\)" "$T/.waits"
began=$EPOCHREALTIME
kill -TERM "$waiting"
wait "$waiting"
is $? 8 '... who mounts can end it'
ok '... long before it would give up' test "$(since "$began")" -lt 15000
ok 'offline: mounted without the store' on a "$m" ,offline,store_timeout=4s
ok '... all that was written is read' right "$n" "$m/branches/main"
ok '... written' load
ok '... which is only here, as the status says' home a '.offline and (.error | test("attempts"))'
umount_vol "$m"
like "$(tail -n3 "$T/a.log")" "some writes couldn't be uploaded to $s. They stay in $T/a" \
    '... and the log says so'
ok '... mounted again, while it is down' on a "$m" ,offline,store_timeout=4s
ok '... written' load
s3_up rgw
wait_for 60 s3_answers
ok 'it is there again: all is sent' wait_for 60 sent a
prints 1 'in use' '... and nobody else may write' on b "$T/b.mnt"
ok '... but see it' cold "$n"
umount_vol "$m"

ok 'mounted' on a "$m" ,max_upload_lag=never
kill -STOP "$proxy"
ok 'it hangs: written' load
umount_vol "$m"
kill -CONT "$proxy"
ok 'mounted when it is there again' on a "$m"
ok '... which sends the rest' wait_for 60 sent a
ok '... as another machine sees' cold "$n"
umount_vol "$m"

# The store doesn't answer this machine; another takes the volume over meanwhile.
kill -STOP "$proxy"
ok 'cut off from the store: mounted without it' on a "$m" ,offline,store_timeout=4s
AWS_ENDPOINT_URL_S3=$s3_endpoint ok '... while another machine mounts it' on b "$T/b.mnt"
echo theirs >"$T/b.mnt/branches/main/theirs"
echo ours >"$m/branches/main/ours" && sync "$m/branches/main/ours"
kill -CONT "$proxy"
fenced() { ! { echo x >"$m/branches/main/x"; } 2>/dev/null; }
ok '... back: nothing more is written here' wait_for 20 fenced
ok '... the status says why' wait_for 60 home a .fenced
like "$(pagefs umount "$m" 2>&1)" "last writes made here .* aren't part of the volume: .* taken" \
    '... and who unmounts it is told'
umount_vol "$T/b.mnt"
ok 'mounted again with the store' on a "$m"
is "$(cd "$m/branches/main" && ls ours theirs 2>/dev/null)" theirs '... it has what the other wrote'
outputs '... and its own as a branch' ours cat "$m"/branches/unsent-main-*/ours
umount_vol "$m"
ok 'whole' pagefs check "$T/a"
kill -TERM "$proxy"
wait "$proxy"
diag "$(tail -n1 "$T/proxy.log")"
done_testing
