# What a change must pass: the stages of `.ci/run --all` as parallel jobs, and the image. nightly.yml has the long runs.
name: test
on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: make lint lint-workflows
      - name: Known vulnerabilities
        run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: make test FULL=1
      - run: sudo .ci/install micromamba
      - run: sudo -E env "PATH=$PATH" .ci/install e2e
      - run: sudo -E env "PATH=$PATH" make test-e2e test-plain test-peers

  race:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: make test-race

  clients:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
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
      - run: sudo -E env "PATH=$PATH" .ci/install clients mypy tsc
      - run: sudo -E env "PATH=$PATH" make lint-python lint-js test-clients-once

  last-release:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: make lint-api test-release

  platforms:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - run: sudo .ci/install micromamba
      - run: sudo -E env "PATH=$PATH" .ci/install platforms
      - run: sudo -E env "PATH=$PATH" make test-platforms STRICT=1

  # The whole Dockerfile, under Docker.
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - run: docker build -f deploy/Dockerfile -t streambus .
      - name: It serves, by the profile that allows io_uring, and stops with 0
        run: |
          docker run -d --name streambus -p 127.0.0.1:9092:9092 --security-opt seccomp=deploy/seccomp.json streambus broker --insecure \
            --io uring --set listeners=PLAINTEXT://0.0.0.0:9092 --set advertised.listeners=PLAINTEXT://127.0.0.1:9092
          for _ in $(seq 60); do docker exec streambus /usr/bin/streambus topic list >/dev/null 2>&1 && break; sleep 1; done
          docker exec streambus /usr/bin/streambus topic create greetings
          docker stop --time 30 streambus
          docker logs streambus
          test "$(docker inspect -f '{{.State.ExitCode}}' streambus)" = 0
