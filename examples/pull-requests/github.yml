# A database for each pull request. Copy this file to .github/workflows/database.yml.
# docs/guides/databases.md explains it.
name: Database

on:
  pull_request:
    types: [opened, reopened, synchronize, closed]

permissions:
  contents: read

# One run at a time for each pull request, since they share its database.
concurrency:
  group: database-${{ github.event.number }}
  cancel-in-progress: true

# Anybody can choose a branch's name. It reaches the shell only in a variable.
env:
  PAGEFS_URL: ${{ vars.PAGEFS_URL }}
  PAGEFS_CA: ${{ vars.PAGEFS_CA }}
  REQUEST: pr/${{ github.event.number }}/${{ github.head_ref }}

jobs:
  test:
    # Pull requests from forks get no secrets.
    if: github.event.action != 'closed' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-latest
    steps:
      - name: Get the client
        run: |
          cd "$RUNNER_TEMP"
          echo "$PAGEFS_CA" >ca.pem
          curl -fsS --retry 4 --retry-connrefused ${PAGEFS_CA:+--cacert ca.pem} -O "$PAGEFS_URL/pagefs-db.sh"
          echo "DB=$(printf %.80s "$REQUEST" | tr -c 'A-Za-z0-9/.-' _)" >>"$GITHUB_ENV"
      - name: Get a database with fresh data
        env:
          PAGEFS_TOKEN: ${{ secrets.PAGEFS_TOKEN }}
        run: |
          url=$(sh "$RUNNER_TEMP/pagefs-db.sh" create --role app --expires 7d "$DB")
          password=${url%%@*}
          echo "::add-mask::${password##*:}"
          echo "DATABASE_URL=$url" >>"$GITHUB_ENV"
          test -z "$PAGEFS_CA" || echo "NODE_EXTRA_CA_CERTS=$RUNNER_TEMP/ca.pem" >>"$GITHUB_ENV"
          sh "$RUNNER_TEMP/pagefs-db.sh" reset "$DB"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Migrate and test
        run: make migrate test
      - name: Show what the migrations have changed
        env:
          PAGEFS_TOKEN: ${{ secrets.PAGEFS_TOKEN }}
        run: |
          changes=$(sh "$RUNNER_TEMP/pagefs-db.sh" diff "$DB")
          printf '~~~diff\n%s\n~~~\n' "${changes:-No schema changes.}" | tee -a "$GITHUB_STEP_SUMMARY"

  delete:
    if: github.event.action == 'closed' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-latest
    steps:
      - name: Get the client
        run: |
          cd "$RUNNER_TEMP"
          echo "$PAGEFS_CA" >ca.pem
          curl -fsS --retry 4 --retry-connrefused ${PAGEFS_CA:+--cacert ca.pem} -O "$PAGEFS_URL/pagefs-db.sh"
          echo "DB=$(printf %.80s "$REQUEST" | tr -c 'A-Za-z0-9/.-' _)" >>"$GITHUB_ENV"
      - name: Delete the database
        env:
          PAGEFS_TOKEN: ${{ secrets.PAGEFS_TOKEN }}
        run: |
          sh "$RUNNER_TEMP/pagefs-db.sh" delete "$DB"

  # What the migrations would do to production: docs/guides/rehearse.md. PAGEFS_TARBALL is a URL of
  # pagefs' portable tarball. The migration has no network, so install its packages in a step before.
  rehearse:
    if: vars.PAGEFS_TARBALL && github.event.action != 'closed' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-latest
    steps:
      - name: Get pagefs
        env:
          TARBALL: ${{ vars.PAGEFS_TARBALL }}
        run: curl -fsSL --retry 4 "$TARBALL" | tar -xz -C "$RUNNER_TEMP" --strip-components=1
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The report has none of the database's values, but the tool's own errors can quote rows. So
      # standard error is shown only if there is no report.
      - name: Rehearse the migrations
        env:
          PAGEFS_TOKEN: ${{ secrets.PAGEFS_TOKEN }}
        run: |
          "$RUNNER_TEMP/bin/pagefs" db rehearse --role app --strict --markdown -- \
            env -u PAGEFS_TOKEN make migrate >"$RUNNER_TEMP/report" 2>"$RUNNER_TEMP/log" || status=$?
          test -s "$RUNNER_TEMP/report" || cat "$RUNNER_TEMP/log"
          tee -a "$GITHUB_STEP_SUMMARY" <"$RUNNER_TEMP/report"
          exit "${status:-0}"
