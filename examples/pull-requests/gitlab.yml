# A database for each merge request. Include this file in .gitlab-ci.yml, or copy its jobs.
# docs/guides/databases.md explains it.
.database:
  stage: test
  # One job at a time for each merge request, since they share its database.
  resource_group: database-$CI_MERGE_REQUEST_IID
  before_script:
    - tmp=$(mktemp -d)
    - echo "$PAGEFS_CA" >"$tmp/ca.pem"
    - curl -fsS --retry 4 --retry-connrefused ${PAGEFS_CA:+--cacert "$tmp/ca.pem"}
      -o "$tmp/pagefs-db.sh" "$PAGEFS_URL/pagefs-db.sh"
    # Anybody can choose a branch's name. Under "variables", GitLab might expand what stands in it.
    - REQUEST="mr/$CI_MERGE_REQUEST_IID/$CI_MERGE_REQUEST_SOURCE_BRANCH_NAME"
    - DB=$(printf %.80s "$REQUEST" | tr -c 'A-Za-z0-9/.-' _)

test:
  extends: .database
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  environment:
    name: database/$CI_MERGE_REQUEST_IID
    on_stop: delete
    auto_stop_in: 7 days
  script:
    - DATABASE_URL=$(sh "$tmp/pagefs-db.sh" create --role app --expires 7d "$DB")
    - export DATABASE_URL ${PAGEFS_CA:+NODE_EXTRA_CA_CERTS="$tmp/ca.pem"}
    - sh "$tmp/pagefs-db.sh" reset "$DB"
    - (unset PAGEFS_TOKEN && make migrate test)
    - sh "$tmp/pagefs-db.sh" diff "$DB"

# GitLab starts this job when the merge request is merged or closed.
delete:
  extends: .database
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
      when: manual
      allow_failure: true
  variables:
    GIT_STRATEGY: none
  environment:
    name: database/$CI_MERGE_REQUEST_IID
    action: stop
  script:
    - sh "$tmp/pagefs-db.sh" delete "$DB"

# What the migrations would do to production: docs/guides/rehearse.md. PAGEFS_TARBALL is a URL of
# pagefs' portable tarball. The migration has no network, so install its packages in before_script.
# The report has none of the database's values, but the tool's own errors can quote rows. So
# standard error is shown only if there is no report.
rehearse:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $PAGEFS_TARBALL
  before_script:
    - tmp=$(mktemp -d)
    - curl -fsSL --retry 4 "$PAGEFS_TARBALL" | tar -xz -C "$tmp" --strip-components=1
  script:
    - |
      "$tmp/bin/pagefs" db rehearse --role app --strict --markdown -- \
        env -u PAGEFS_TOKEN make migrate >rehearsal.md 2>"$tmp/log" || status=$?
      test -s rehearsal.md || cat "$tmp/log"
      cat rehearsal.md
      exit "${status:-0}"
  artifacts:
    when: always
    expose_as: Rehearsal
    paths: [rehearsal.md]
