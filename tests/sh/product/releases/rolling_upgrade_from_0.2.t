#!/bin/bash
# tier: full
# before: tests/released/build.sh 70751f9
# An upgrade may skip a version.
RELEASED_COMMIT=70751f9 exec bash "$(dirname "$0")/rolling_upgrade.t"
