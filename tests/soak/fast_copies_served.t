#!/bin/bash
# What copies share, on a served volume.
VOLUME=served exec bash "$(dirname "$0")/../sh/fs/redo/fast_copies.t"
