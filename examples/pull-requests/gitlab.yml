# A database for each merge request. Include this file in .gitlab-ci.yml, or copy its jobs.
# docs/guides/pull-requests.md explains it.
.database:
  image: $PAGEFS_IMAGE
  stage: test
  # One job at a time for each merge request, since they share its database.
  resource_group: database-$CI_MERGE_REQUEST_IID
  before_script:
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
    - DATABASE_URL=$(pagefs db create --expires 7d "$DB")
    - export DATABASE_URL
    - pagefs db reset "$DB"
    - unset PAGEFS_TOKEN
    - make migrate test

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
    - pagefs db delete "$DB"
