# GitLab CI: add these jobs to .gitlab-ci.yml. Four machines share the seeds, and merge requests show
# each failure as a failed test.
variables:
  SIMULATE: cargo run --release --locked -p vsr-sim --

simulate:
  image: rust:1.95
  stage: test
  parallel: 4
  script:
    # Exit codes from 10 on are findings, which the next job reports.
    - $SIMULATE sweep --seeds 0..20000 --partition auto --out shards/$CI_NODE_INDEX || test $? -ge 10
  artifacts:
    when: always
    paths: [shards]

merge:
  image: rust:1.95
  stage: test
  needs: [simulate]
  script:
    - $SIMULATE merge shards/* --out results
  artifacts:
    when: always
    paths: [results]
    reports:
      junit: results/junit.xml
