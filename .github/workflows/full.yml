# See Specs/Development/Releasing.md#workflows.
name: Full tests
on:
  schedule:
    - cron: "23 1 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    # A hosted runner stops a job after six hours, which is too short for the whole tier.
    # Every test matches exactly one of these patterns.
    strategy:
      fail-fast: false
      matrix:
        pattern:
          - simulation or upgrade
          - (abuse or security) and not (simulation or upgrade)
          - (backup or cluster or region) and not (abuse or security or simulation or upgrade)
          - not (backup or cluster or region or abuse or security or simulation or upgrade)
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    container:
      image: swift:6.3-bookworm
      # The tests create mounts and namespaces. Their overlay mounts need /tmp on an ordinary file system.
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: Deploy/test --full "$PATTERN"
        env:
          PATTERN: ${{ matrix.pattern }}
      - if: failure()
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: results-${{ strategy.job-index }}
          path: .build-cache/results
          include-hidden-files: true
