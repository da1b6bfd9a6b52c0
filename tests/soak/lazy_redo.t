#!/bin/bash
# soak: always
# The oracle of lazy redo at a thousand points, or at 32 for each of fewer than 30 SOAK_MINUTES.
minutes=${SOAK_MINUTES:-30}
export POINTS=$((minutes < 30 ? 4 * minutes : 125)) # in each of eight branches
test "$POINTS" = 125 || echo "# shortened: $((8 * POINTS)) points of 1000"
exec bash "$(dirname "$0")/../sh/fs/redo/oracle.t"
