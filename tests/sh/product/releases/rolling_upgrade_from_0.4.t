#!/bin/bash
# tier: full
# before: tests/released/build.sh f3e32df
# An upgrade may skip a version.
RELEASED_COMMIT=f3e32df exec bash "$(dirname "$0")/rolling_upgrade.t"
