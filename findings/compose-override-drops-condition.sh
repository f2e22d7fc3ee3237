#!/usr/bin/env bash
# Docker Compose 5.5.1: an override that lists a dependency again drops its `service_healthy`.
#
# The override only adds `cache` to the list, and names no condition. The tests then start before
# the database is ready, and become flaky. Other mappings of the two files are merged key by key.
#
# Output seen:
#   service_started
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
command -v micromamba >/dev/null || { echo "needs micromamba, which installs Compose"; exit 2; }
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge docker-compose=5.5.1 \
  >install.log 2>&1 || { cat install.log; exit 2; }
cat >compose.yaml <<END
services:
  db: {image: postgres, healthcheck: {test: pg_isready}}
  tests: {image: tests, depends_on: {db: {condition: service_healthy}}}
END
cat >compose.override.yaml <<END
services:
  cache: {image: redis}
  tests: {depends_on: [db, cache]}
END
observed=$(env/bin/docker-compose config | sed -n '/^      db:/{n;s/.*condition: //p}')
printf 'Docker Compose 5.5.1\nexpected: service_healthy\nobserved: %s\n' "$observed"
[ "$observed" = service_started ] || { echo "The behaviour has changed."; exit 1; }
