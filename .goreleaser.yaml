# Releases: archives with all programs, packages for Debian and Fedora with the unit and a configuration, checksums.
#   goreleaser check                         is this file good?
#   goreleaser release --snapshot --clean    all of it, published nowhere
version: 2
project_name: streambus

# A build without a tag has the last version in internal/release/releases.txt.
snapshot:
  version_template: 0.10.0

before:
  hooks:
    - go mod verify
    - mkdir -p bin/extras
    - sh -c "sh deploy/licences.sh >bin/extras/LICENCES"
    - rm -rf bin/extras/manual
    - sh deploy/manual.sh bin/extras/manual
    - sh -c "for p in broker/cmd/streambus loadscript/cmd/loadscript; do for s in bash zsh fish; do go run ./$p completion $s >bin/extras/$(basename $p).$s || exit; done; done"

builds:
  - &build
    id: streambus
    main: ./broker/cmd/streambus
    binary: streambus
    env: [CGO_ENABLED=0]
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    flags: [-trimpath, -buildvcs=true] # the second fails where it could not be told which commit this is
    tags: [iouring]
    ldflags: ["-checklinkname=0 -s -w"]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - <<: *build
    id: loadscript
    main: ./loadscript/cmd/loadscript
    binary: loadscript
  - <<: *build
    id: wiredump
    main: ./tools/wiredump
    binary: wiredump
    goos: [linux]
  - <<: *build
    id: preflight
    main: ./tools/preflight
    binary: preflight
    goos: [linux]
  - <<: *build
    id: governor
    main: ./tools/governor
    binary: governor
    goos: [linux]

archives:
  - formats: [tar.gz]
    name_template: "{{ .ProjectName }}_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    wrap_in_directory: true
    allow_different_binary_count: true # only streambus and loadscript run on macOS
    # A pattern like deploy/**/* matches only files in subdirectories, not those in deploy, so each kind is listed.
    files:
      - {src: bin/extras/LICENCES, strip_parent: true}
      - {src: LICENSE}
      - {src: bin/extras/manual, dst: .}
      - {src: scripts/*.star}
      - {src: scripts/lib/*.star}
      - {src: deploy/Dockerfile}
      - {src: deploy/image/*}
      - {src: deploy/*.yml}
      - {src: deploy/*.yaml}
      - {src: deploy/*.json}
      - {src: deploy/*.service}
      - {src: deploy/streambus.sysusers}
      - {src: deploy/prepare-data-dir}
      - {src: deploy/grafana/*.json}
      - {src: deploy/helm}

nfpms:
  - id: streambus
    package_name: streambus
    vendor: StreamBus
    homepage: https://github.com/streambus/streambus
    maintainer: StreamBus <streambus@users.noreply.github.com>
    description: An event-streaming broker that every Kafka client can talk to, and a load tester.
    license: Apache-2.0
    formats: [deb, rpm]
    # In /usr/bin the tools have names that say whose they are: others have a "governor", too.
    bindir: /usr/lib/streambus
    contents:
      - {src: /usr/lib/streambus/streambus, dst: /usr/bin/streambus, type: symlink}
      - {src: /usr/lib/streambus/loadscript, dst: /usr/bin/loadscript, type: symlink}
      - {src: /usr/lib/streambus/preflight, dst: /usr/bin/streambus-preflight, type: symlink}
      - {src: /usr/lib/streambus/governor, dst: /usr/bin/streambus-governor, type: symlink}
      - {src: /usr/lib/streambus/wiredump, dst: /usr/bin/streambus-wiredump, type: symlink}
      - {src: deploy/streambus.service, dst: /usr/lib/systemd/system/streambus.service}
      - {src: deploy/streambus.sysusers, dst: /usr/lib/sysusers.d/streambus.conf}
      - {src: deploy/prepare-data-dir, dst: /usr/lib/streambus/prepare-data-dir, file_info: {mode: 0755}}
      - {src: deploy/streambus.yaml, dst: /etc/streambus/streambus.yaml, type: config|noreplace}
      - {src: LICENSE, dst: /usr/share/doc/streambus/copyright}
      - {src: bin/extras/LICENCES, dst: /usr/share/doc/streambus/LICENCES}
      - {src: bin/extras/manual, dst: /usr/share/doc/streambus, type: tree}
      - {src: deploy/*.yml, dst: /usr/share/streambus/}
      - {src: deploy/grafana/*.json, dst: /usr/share/streambus/grafana/}
      - {src: scripts/*.star, dst: /usr/share/streambus/scripts/}
      - {src: scripts/lib/*.star, dst: /usr/share/streambus/scripts/lib/}
      - {src: bin/extras/streambus.bash, dst: /usr/share/bash-completion/completions/streambus}
      - {src: bin/extras/loadscript.bash, dst: /usr/share/bash-completion/completions/loadscript}
      - {src: bin/extras/streambus.zsh, dst: /usr/share/zsh/vendor-completions/_streambus}
      - {src: bin/extras/loadscript.zsh, dst: /usr/share/zsh/vendor-completions/_loadscript}
      - {src: bin/extras/streambus.fish, dst: /usr/share/fish/vendor_completions.d/streambus.fish}
      - {src: bin/extras/loadscript.fish, dst: /usr/share/fish/vendor_completions.d/loadscript.fish}
    scripts:
      postinstall: deploy/postinstall.sh
      preremove: deploy/preremove.sh
    section: net

checksum:
  name_template: SHA256SUMS

changelog:
  use: git
  sort: asc
