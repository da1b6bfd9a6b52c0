#!/bin/bash
# soak: only by name
# The long form of busy_installation.t: SOAK_MINUTES, but at least an hour.
export INSTALLATION_MINUTES=$((${SOAK_MINUTES:-0} > 60 ? SOAK_MINUTES : 60))
exec bash "$(dirname "$0")/../sh/fs/pageserver/busy_installation.t"
