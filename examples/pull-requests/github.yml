# A database for each pull request. Copy this file to .github/workflows/database.yml.
# docs/guides/pull-requests.md explains it.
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
    container: ${{ vars.PAGEFS_IMAGE }}
    steps:
      - name: Get a database with fresh data
        env:
          PAGEFS_TOKEN: ${{ secrets.PAGEFS_TOKEN }}
        run: |
          DB=$(printf %.80s "$REQUEST" | tr -c 'A-Za-z0-9/.-' _)
          url=$(pagefs db create --expires 7d "$DB")
          password=${url%%@*}
          echo "::add-mask::${password##*:}"
          echo "DATABASE_URL=$url" >>"$GITHUB_ENV"
          pagefs db reset "$DB"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Migrate and test
        run: make migrate test

  delete:
    if: github.event.action == 'closed' && github.event.pull_request.head.repo.full_name == github.repository
    runs-on: ubuntu-latest
    container: ${{ vars.PAGEFS_IMAGE }}
    steps:
      - name: Delete the database
        env:
          PAGEFS_TOKEN: ${{ secrets.PAGEFS_TOKEN }}
        run: |
          DB=$(printf %.80s "$REQUEST" | tr -c 'A-Za-z0-9/.-' _)
          pagefs db delete "$DB"
