#!/bin/bash
# `make check-kubernetes`: the image, the chart and the driver on three real kubelets, with Postgres
# under money transfers while one thing after the other fails. docs/design/testing.md has its
# variables.
. "$(dirname "$0")/../sh/lib.sh"
. "$(dirname "$0")/kube.sh"
. "$(dirname "$0")/installation.sh"
. "$(dirname "$0")/upkeep.sh"
. "$(dirname "$0")/faults.sh"
. "$(dirname "$0")/features.sh"
. "$(dirname "$0")/figures.sh"
need_root
need micromamba podman mmdebstrap nft jq protoc psql

all_steps=(cluster image install postgres certificates
    second_pod fs_group inline past snapshot expansion gateway
    driver_pod mount_process mounts_pod pageserver safekeeper upgrade
    eviction node_lost cut_from_api cut_from_all dead_mount
    lost_disk scaling reinstall clones uninstall)
read -ra steps <<<"${STEPS:-${all_steps[*]}}"
for step in "${steps[@]}"; do
    declare -F "step_$step" >/dev/null || bail "there is no step $step, only: ${all_steps[*]}"
done
test "${steps[0]}" = cluster || test -x "$K/enter" || bail "no cluster runs in $K"

for step in "${steps[@]}"; do
    diag "---- $step, after $SECONDS s"
    failed_before=$tap_failed
    "step_$step"
    test "$tap_failed" = "$failed_before" || give_up "the step $step has failed"
done
diag "---- done after $SECONDS s"
test ! -s "$T/figures" || diag "$(<"$T/figures")"
done_testing
