# A tag v1.2.3 makes a release: archives, packages and checksums by .goreleaser.yaml, an image by deploy/Dockerfile, and
# the Helm chart.
#
#   git tag v1.2.3 && git push origin v1.2.3
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  # A test whose tool is missing is skipped, and STRICT=1 makes that a failure.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - name: the tag is the version that the programs report
        run: |
          make build
          test "$(bin/streambus version --json | jq -r .version)" = "$GITHUB_REF_NAME"
      - run: make test-release
      - uses: actions/setup-python@v6 # reads .python-version
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - run: sudo .ci/install micromamba
      - run: sudo -E env "PATH=$PATH" .ci/install e2e clients platforms
      - run: sudo -E env "PATH=$PATH" make lint test test-e2e test-platforms STRICT=1

  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
      - uses: goreleaser/goreleaser-action@v7
        with:
          version: v2.17.0
          args: release --clean
        env:
          GITHUB_TOKEN: ${{ github.token }}

  image:
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v6
      - uses: docker/setup-buildx-action@v4
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - uses: docker/metadata-action@v6
        id: names # 1.2.3, 1.2, and latest unless it is a preview
        with:
          images: ghcr.io/${{ github.repository }}
          tags: |
            type=semver,pattern={{version}}
            type=semver,pattern={{major}}.{{minor}}
      - uses: docker/build-push-action@v7
        with:
          context: .
          file: deploy/Dockerfile
          platforms: linux/amd64,linux/arm64
          pull: true # the newest patch release of Go
          push: true
          tags: ${{ steps.names.outputs.tags }}
          labels: ${{ steps.names.outputs.labels }}

  chart:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v6
      - run: sudo .ci/install micromamba
      - run: .ci/install helm
      - env:
          TOKEN: ${{ github.token }}
        run: |
          PATH=$PWD/bin/helm/bin:$PATH
          version=${GITHUB_REF_NAME#v}
          helm package deploy/helm/streambus --version "$version" --app-version "$version"
          echo "$TOKEN" | helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          helm push "streambus-$version.tgz" "oci://ghcr.io/$GITHUB_REPOSITORY_OWNER/charts"
