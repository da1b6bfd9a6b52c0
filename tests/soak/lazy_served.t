#!/bin/bash
# soak: always
# The faults of lazy redo, on a served volume.
VOLUME=served exec bash "$(dirname "$0")/../sh/fs/redo/lazy_faults.t"
