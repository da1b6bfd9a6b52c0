#!/bin/bash
# tier: full
# A connection that never logs in doesn't keep its place in a rehearsal.
. "$(dirname "$0")/schemas_lib.sh"

# shellcheck disable=SC2016 # the command expands them
ok 'a silent client is cut off' pagefs rehearse -- \
    bash -c 'timeout 60 cat <"/dev/tcp/$PGHOST/$PGPORT" && psql -Xc select'
done_testing
