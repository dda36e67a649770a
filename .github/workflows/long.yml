# The checks that are too long for each change; see CONTRIBUTING.md. They need root, and Debian's packages.
name: Long run

on:
  schedule:
    - cron: "0 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    # A machine of your own with Debian 12 and what docs/internals/test-suites.md lists: hosted ones end a job after six hours.
    runs-on: [self-hosted, long-run]
    timeout-minutes: 1440
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: .ci/run --long
      - if: always()
        run: cat ~/.cache/ottla-ci/long-run.tsv
