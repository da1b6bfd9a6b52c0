#!/bin/bash
# tier: full
# before: tests/released/build.sh 005550c
# An upgrade may skip a version.
RELEASED_COMMIT=005550c exec bash "$(dirname "$0")/rolling_upgrade.t"
