#!/bin/bash
# tier: full
# before: tests/released/build.sh d15eff9
# An upgrade may skip a version.
RELEASED_COMMIT=d15eff9 exec bash "$(dirname "$0")/rolling_upgrade.t"
