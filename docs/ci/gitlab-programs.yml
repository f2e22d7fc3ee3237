# GitLab CI, for a repository with a protosim.toml: add this job to .gitlab-ci.yml, and adapt the
# line that installs your programs. The container needs no privileges.
#
# Merge requests show each failure as a failed test.
simulate:
  image: rust:1.95
  stage: test
  # Write the address and a commit of protosim here, so that forks of your project have them too.
  variables:
    PROTOSIM_GIT: https://example.com/protosim.git
    PROTOSIM_REV: COMMIT
  cache:
    key: protosim-$PROTOSIM_REV
    paths: [target/tools]
    when: always
  script:
    # This does nothing if the cache has that commit.
    - cargo install protosim-cli --locked --git "$PROTOSIM_GIT" --rev "$PROTOSIM_REV" --root target/tools
    - apt-get update && apt-get install --yes postgresql python3-psycopg2
    - target/tools/bin/protosim sweep --duration 5m --out target/results
  artifacts:
    when: always
    paths: [target/results]
    reports:
      junit: target/results/junit.xml
