#!/bin/bash
# soak: always
# The faults of lazy redo, on a volume in S3.
VOLUME=s3 exec bash "$(dirname "$0")/../sh/fs/redo/lazy_faults.t"
