#!/bin/bash
# A host that gives up its standby in the midst of `ha switch-over --here` keeps the branch from the
# old primary's host, however long that takes.
# tier: full
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b || bail 'no cluster'
agent_start a && settle
PAGEFS_FAILPOINT=ha-given-up:1:hang agent_start b && settle
quietly ask a "select pg_create_physical_replication_slot('lags', true)"
for _ in {1..24}; do quietly ask a 'select txid_current(), pg_switch_wal()'; done
ask a checkpoint
takeovers() { grep -c 'taking over branch' "$T/a.log"; }
before=$(takeovers)

spawn nsenter --net="/run/netns/$nets-b" pagefs ha switch-over --here "$T/b"
wait_for 120 grep 'ha-given-up' "$T/b.log"
# Host a has to see a writer at b before it makes a replica, and before it tries to follow that.
tries_to_follow() { grep 'must accept a replication connection\|no server runs on' "$T/a.log"; }
has_decided() { test "$(takeovers)" != "$before" || tries_to_follow; }
wait_for 120 has_decided
is "$(takeovers)" "$before" "the old primary's host doesn't take the branch back"
says "is written at ${net_of[b]}" '... since the other still writes it' pagefs ha status "$T/a"

signal_part KILL b host
settle
is "$primary" a '... until that host fails'
done_testing
