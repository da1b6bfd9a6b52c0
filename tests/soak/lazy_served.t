#!/bin/bash
# The faults of lazy redo, on a served volume.
VOLUME=served exec bash "$(dirname "$0")/../sh/redo/lazy_faults.t"
