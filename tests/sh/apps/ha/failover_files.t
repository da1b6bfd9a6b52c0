#!/bin/bash
# tier: full
# Files beside the cluster survive a failover, whether they are copied or there is too much to copy.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres
save() { echo "$2" | dd of="$1" conv=fsync status=none; }

hosts_up a b || bail 'no cluster'
agent_start a && settle
agent_start b && settle
truncate -s 1G "$T/a/large" && save "$T/a/ledger" 100
signal_part KILL a host
settle
is "$(<"$T/b/ledger") $(stat -c %s "$T/b/large")" '100 1073741824' 'a failover keeps a large file'
ok '... by recovering on the branch itself' grep 'giving up the standby.*too much' "$T/b.log"

agent_start a && settle
save "$T/b/ledger" 250 && rm "$T/b/large"
ask b 'create unlogged table cache as select 1'
fails 1 'emptied.*--ignore unlogged' 'unlogged rows stop a switch-over' pagefs ha switch-over "$T/b"
says '^b: standby' 'a switch-over' pagefs ha switch-over "$T/b" --ignore unlogged
settle
is "$(<"$T/a/ledger") $(cd "$T/a" && echo *)" '250 data ledger' '... carries small changes'
not_ok '... to the standby' grep 'giving up the standby' "$T/a.log"
done_testing
