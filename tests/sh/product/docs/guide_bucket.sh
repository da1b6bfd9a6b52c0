# shellcheck shell=bash disable=SC2154 # variables are shared with guides.t
# A volume in a bucket in fstab: systemd waits for a store that is away, and for a slow upload.

bucket_under_systemd() {
    local s3 store=endpoint=http://127.0.0.1:9000 limit=/etc/systemd/system.conf.d/short.conf
    local options=branch=main,supervise,_netdev,nofail,store_timeout=3s,store_max_send=1M
    spawn nsenter -t "$init" -n python3 "$top/tests/tools/fakes3.py" 9000
    s3=$!
    # Units get 5 s instead of 90.
    quietly there "mkdir -p ~root/.aws ${limit%/*} /srv/bucket
        printf '%s\n' [default] aws_{access_key_id,secret_access_key}=good >~root/.aws/credentials
        HOME=~root mkfs.pagefs -o $store s3://plain/db
        echo 's3://plain/db /srv/bucket pagefs $options,store_$store 0 0' >>/etc/fstab
        printf '[Manager]\nDefaultTimeoutStartSec=5\nDefaultTimeoutStopSec=5\n' >$limit
        systemctl daemon-reload" || give_up

    kill -STOP "$s3"
    there 'systemctl start --no-block srv-bucket.mount'
    ok 'a mount unit waits for its store' wait_for 180 there \
        "test \$(journalctl -t mount.pagefs | grep -c 'continue yet') -ge 3" || give_up
    kill -CONT "$s3"
    ok '... and starts when that is back' wait_for 180 there 'systemctl is-active srv-bucket.mount'

    there 'head -c 16M /dev/urandom >table && cp table bucket/'
    outputs '... it stops after a slow upload' success there \
        'systemctl stop srv-bucket.mount; systemctl show -P Result srv-bucket.mount'
    ok '... of everything' there 'rm -r /var/lib/pagefs/s3-plain-db-*
        systemctl start srv-bucket.mount; cmp table bucket/table' || give_up

    kill -STOP "$s3"
    there 'echo x >bucket/last; systemctl stop srv-bucket.mount'
    ok '... and logs the failure if something stays unsent' wait_for 180 there \
        'journalctl -u srv-bucket.mount | grep status=16'
    end_process KILL "$s3"
    quietly there "sed -i '\, /srv/bucket ,d' /etc/fstab; rm -r table ~root/.aws $limit
        systemctl daemon-reexec; systemctl reset-failed" || give_up
}
