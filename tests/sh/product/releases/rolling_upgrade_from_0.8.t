#!/bin/bash
# tier: full
# before: tests/released/build.sh 26b27e9
# docs/guides/upgrade.md promises that machines with 0.8 work beside upgraded ones.
RELEASED_COMMIT=26b27e9 exec bash "$(dirname "$0")/rolling_upgrade.t"
