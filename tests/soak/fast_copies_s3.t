#!/bin/bash
# What copies share, on a volume in S3.
VOLUME=s3 exec bash "$(dirname "$0")/../sh/fs/redo/fast_copies.t"
