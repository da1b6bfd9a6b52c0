#!/bin/bash
# Made empty_cluster.tar.zst. Never run it again: all other archives are differences from that file.
. "$(dirname "$0")/../../sh/stored.sh"
. "$(dirname "$0")/../../sh/lib.sh"
need_postgres
test ! -e "$released/empty_cluster.tar.zst" || bail 'it exists'

run_initdb "$T/cluster" -N || bail 'no cluster'
tar -C "$T" -c --sort=name --numeric-owner cluster >"$T/cluster.tar"
ok 'it is stored' zstd -q -19 --long=27 "$T/cluster.tar" -o "$released/empty_cluster.tar.zst"
done_testing
