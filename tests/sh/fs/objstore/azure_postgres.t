#!/bin/bash
# tier: integration
# Postgres on a volume in Azure: a lost machine, backups, two writers, and a pageserver.
. "$(dirname "$0")/../../clouds.sh"
. "$(dirname "$0")/../../cloud_life.sh"
need_azure http

lives_in az://plain/live
is_backed_up_to abfss://plain@account.dfs.core.windows.net/backup
fences_a_writer
serves_volumes https://account.blob.core.windows.net/plain/volumes
keeps_secrets
done_testing
