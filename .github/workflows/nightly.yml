# The tests that take too long for every change. Random tests use fresh seeds and log them.
name: nightly
on:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  workflows:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: make lint-workflows

  # The macOS build, and the portable system calls on Linux and on macOS.
  portable:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - name: Add the loopback addresses that Linux has by default
        if: runner.os == 'macOS'
        run: for n in $(seq 2 9); do sudo ifconfig lo0 alias "127.0.0.$n"; done
      - run: make test-portable

  # Both tiers with fresh seeds and large sizes, a cluster of mixed versions, and the Helm chart on Kubernetes.
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # TestMixedVersions builds earlier releases from the history
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: actions/setup-python@v6 # reads .python-version
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: sudo .ci/install micromamba
      - run: sudo -E env "PATH=$PATH" .ci/install e2e clients stores kubernetes pyright
      - run: sudo -E env "PATH=$PATH" make test-nightly

  # Every case of the package and the image, with static programs as in a release.
  platforms:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        guest: [bookworm, trixie]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      CGO_ENABLED: 0
      GUEST: ${{ matrix.guest }}
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # the upgrade case packages an earlier release
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: actions/setup-python@v6 # reads .python-version
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: sudo .ci/install micromamba
      - run: sudo -E env "PATH=$PATH" .ci/install platforms containers
      - run: sudo -E env "PATH=$PATH" make test-platforms TEST_NIGHTLY=1 STRICT=1

  # Every in-process test of every package; a change runs a selection.
  race:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: make test-race TEST_NIGHTLY=1

  # A job may take six hours, which the default sizes exceed.
  crash:
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: sudo .ci/install micromamba
      - run: sudo -E env "PATH=$PATH" .ci/install e2e
      - run: >-
          sudo -E env "PATH=$PATH" make crash CRASH_STATES=200000 LACKS=20000 KILLS=1000 POWERCUTS=20 FILLS=20
          FAULTS=3 FLIPS=200000 SEEDS=20000 LEADERS=500 CHAOS=200

  # The whole client matrix against one broker and against three, and against Apache Kafka as the oracle.
  clients:
    strategy:
      fail-fast: false
      matrix:
        peer: [streambus, cluster, kafka]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: actions/setup-python@v6 # reads .python-version
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: sudo .ci/install micromamba
      - run: sudo -E env "PATH=$PATH" .ci/install e2e clients
      - run: sudo -E env "PATH=$PATH" make test-clients PEER=${{ matrix.peer }}
      - if: matrix.peer == 'cluster'
        run: sudo -E env "PATH=$PATH" make test-delivery
      - if: matrix.peer == 'kafka'
        run: sudo -E env "PATH=$PATH" make test-differential
      - if: matrix.peer == 'streambus'
        run: sudo -E env "PATH=$PATH" make test-applications

  # OpenTofu, topicctl and Burrow against three brokers.
  integrations:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: sudo .ci/install micromamba
      - run: .ci/install integrations
      - run: make test-integrations

  guides:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: actions/setup-python@v6 # reads .python-version
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: sudo .ci/install micromamba
      - run: sudo -E env "PATH=$PATH" .ci/install e2e clients
      - run: sudo -E env "PATH=$PATH" make test-docs

  demo:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: make demo
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: demo-results
          path: demo-results
          if-no-files-found: ignore
