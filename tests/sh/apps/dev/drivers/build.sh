#!/bin/bash
# Build count.go with Debian's libraries. Without them, dev_drivers.t is skipped.
set -eu
cd "$(dirname "$0")/../../../../.."
command -v go >/dev/null && test -d /usr/share/gocode/src/github.com/jackc/pgx || exit 0
GO111MODULE=off GOPATH=/usr/share/gocode CGO_ENABLED=0 GOCACHE=$PWD/build/go/cache \
    go build -o build/go/count tests/sh/apps/dev/drivers/count.go
