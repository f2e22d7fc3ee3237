#!/bin/bash
# Checks the configurations in this directory against the schemas of their systems.
set -euo pipefail
cd "$(dirname "$0")"
tools=$(mktemp -d)
trap 'rm -rf "$tools"' EXIT
python3 -m venv "$tools"
"$tools/bin/pip" --quiet --disable-pip-version-check install check-jsonschema==0.40.* kubernetes-validate
"$tools/bin/check-jsonschema" --builtin-schema vendor.github-workflows github*.yml
"$tools/bin/check-jsonschema" --builtin-schema vendor.gitlab-ci --data-transform gitlab-ci gitlab*.yml
"$tools/bin/kubernetes-validate" --strict kubernetes.yaml kubernetes-merge.yaml
for script in *.sh; do
  bash -n "$script"
done
