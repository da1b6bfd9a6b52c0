#!/bin/bash
# tier: full
# Postgres on a volume in Google Cloud Storage: a lost machine, backups, two writers, and a
# pageserver. The live volume's bucket takes one write a second for each name, as Google's do.
. "$(dirname "$0")/../clouds.sh"
. "$(dirname "$0")/../cloud_life.sh"
need_google

lives_in gs://paced/live
curl -sf -o "$T/answer" -X POST "$google/revoke"
is_backed_up_to gs://plain/backup
ok "a mount has replaced the token that was revoked" grep -q 'paced/live/.* 401' "$T/google.log"
fences_a_writer
serves_volumes gs://plain/volumes
keeps_secrets
done_testing
