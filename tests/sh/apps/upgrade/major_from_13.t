#!/bin/bash
# tier: integration
# The upgrade and its rollback also work from the oldest supported version.
OLD_POSTGRES=13 exec bash "$(dirname "$0")/major.t"
