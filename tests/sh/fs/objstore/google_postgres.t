#!/bin/bash
# tier: full
# Postgres on a volume in Google Cloud Storage: a lost machine, backups, two writers, and a
# pageserver. The live volume's bucket takes one write a second for each name, as Google's do.
. "$(dirname "$0")/../../clouds.sh"
. "$(dirname "$0")/../../cloud_life.sh"
need_google

lives_in gs://paced/live
curl -sf -o "$T/answer" -X POST "$google/revoke"
is_backed_up_to gs://plain/backup
ok "a mount has replaced the token that was revoked" grep -q 'paced/live/.* 401' "$T/google.log"

# Twelve roots take 22 s if every other second is left free. Layers may add a few of their own.
roots() { grep -c 'PUT .*paced/live/root .*200' "$T/google.log"; }
writes_until_root() { ! is_fenced "$T/b.m" && test "$(roots)" -ge "$1"; }
began=$SECONDS
wait_for 120 writes_until_root $(($(roots) + 12))
ok 'a busy writer leaves turns for a takeover' test $((SECONDS - began)) -ge 17
diag "twelve roots in $((SECONDS - began)) s"
fences_a_writer
serves_volumes gs://plain/volumes
keeps_secrets
done_testing
