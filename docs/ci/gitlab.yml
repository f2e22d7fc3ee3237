# GitLab CI: add these jobs to .gitlab-ci.yml. Four machines share the seeds, and merge requests show
# each failure as a failed test.
variables:
  SIMULATE: cargo run --release --locked -p vsr-sim --

simulate:
  image: rust:1.95
  stage: test
  parallel: 4
  retry: 2
  script:
    # Each pipeline takes the next 20,000 seeds, and divides them among all kinds of faults.
    - seeds=$((CI_PIPELINE_IID * 20000))..$(((CI_PIPELINE_IID + 1) * 20000))
    # The exit codes 10 to 30 are results, which the next job reports. Any other one is retried.
    - |
      $SIMULATE sweep --seeds $seeds --profile mixed --partition auto --out shards/$CI_NODE_INDEX ||
        { code=$?; [ $code -ge 10 ] && [ $code -le 30 ] || exit $code; }
  artifacts:
    when: always
    paths: [shards]

merge:
  image: rust:1.95
  stage: test
  needs: [simulate]
  # If a slice has failed, this job still reports the others, and lists the missing seeds.
  when: always
  script:
    - $SIMULATE merge shards/*/ --out results
  artifacts:
    when: always
    paths: [results]
    reports:
      junit: results/junit.xml
