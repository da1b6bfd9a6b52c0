#!/bin/bash
# tier: full
# With --json, follow and cutover print one object, and nothing else on standard output.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/cutover.sh"

production "${logical[@]}"
quietly sql "$port" 'alter role app superuser'
json '[.dir, .kind, .branch, .paused] | join(" ")' "$m logical main false" follow \
    follow --logical "$url" --json || bail 'no follower'
unlike "$out" "$secret" '... without the password'
json .paused true 'a pause' follow --pause --json
fails 2 'leave out --json' 'no result in the foreground' follow --foreground --json
quietly follow && catches_up
json '[.n_tables, .n_differences] | join(" ")' '3 0' 'a comparison' follow --verify --json
trust_locally
json '[.kept, .copy_ns >= 0] | join(" ")' 'trial true' 'a dry run' \
    cutover --dry-run --keep trial --json
json .port "$new" 'a cut-over' cutover --no-rehearsal --json
like "$err" 'is production' '... whose advice is on standard error'
json 'keys | join(" ")' slot 'the check afterwards' cutover --json
end_all
