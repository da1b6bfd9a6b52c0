#!/bin/bash
# tier: full
# before: tests/released/build.sh 4582538
# An upgrade may skip a version.
RELEASED_COMMIT=4582538 exec bash "$(dirname "$0")/rolling_upgrade.t"
