#!/bin/bash
# tier: full
# before: tests/released/build.sh e3da713
# An upgrade may skip a version.
RELEASED_COMMIT=e3da713 exec bash "$(dirname "$0")/rolling_upgrade.t"
