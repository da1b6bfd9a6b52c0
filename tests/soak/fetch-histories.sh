#!/bin/bash
# Installs the applications of rehearse_histories.t: fetch-histories.sh DIR.
# MLflow comes from conda-forge, which needs micromamba, and Unleash from npm. The versions are
# exact, because the labels in histories_labels.tsv describe their migrations.
set -euo pipefail
apps=$(realpath -m "${1:?usage: $0 DIR}")
mkdir -p "$apps"

test -x "$apps/mlflow/bin/python" || micromamba create -qy -p "$apps/mlflow" -c conda-forge \
    python=3.12 mlflow-skinny=3.10.1 sqlalchemy=2.0 alembic=1.18 psycopg2
test -d "$apps/unleash/node_modules/unleash-server" ||
    npm install --prefix "$apps/unleash" --ignore-scripts --no-audit --no-fund --loglevel=error \
        unleash-server@6.10.1
