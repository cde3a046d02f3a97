# StreamBus. A bare `make` lists the targets.
GO        ?= go
TAGS      := iouring
LDFLAGS   := -checklinkname=0
PROGRAMS  := ./broker/cmd/streambus ./loadscript/cmd/loadscript ./tools/logdump ./tools/wiredump ./tools/governor ./tools/preflight
MODULE     = $(shell $(GO) list -m)
TOOL       = $(GO) tool -modfile=tools/dev/go.mod
.DEFAULT_GOAL := help

# A line "##@ Heading" starts or continues a group of targets. The groups are listed in the order of their first line.
##@ Everyday
.PHONY: help
help: ## list the targets
	@awk -F ':.*## ' 'function wrap(name, text,  words, count, i, line, out) { \
			count = split(text, words, " "); line = sprintf("  %-20s", name); \
			for (i = 1; i <= count; i++) { \
				if (length(line " " words[i]) > 80) {out = out line "\n"; line = sprintf("%22s", "")} \
				line = line " " words[i]} \
			return out line "\n"} \
		/^##@ / {g = substr($$0, 5); if (!(g in list)) order[n++] = g} \
		/^[a-z0-9-]+:.*## / {list[g] = list[g] wrap($$1, $$2)} \
		END {for (i = 0; i < n; i++) printf "%s%s\n%s", i ? "\n" : "", order[i], list[order[i]]}' $(MAKEFILE_LIST)

# go build -v names each package that it compiles. The loop counts those lines, and passes the others on.
.PHONY: build
build: ## build bin/: streambus, loadscript, logdump, wiredump, governor, preflight; with io_uring
	@echo 'building the programs in bin/'
	@{ $(GO) build -v -tags $(TAGS) -ldflags=$(LDFLAGS) -o bin/ $(PROGRAMS) 2>&1 || echo 'the build failed'; } | \
		while IFS= read -r line; do case $$line in \
		'the build failed') exit 1 ;; \
		''|*[!A-Za-z0-9_./~-]*) printf '%s\n' "$$line" >&2 ;; \
		*) n=$$(($${n:-0} + 1)); [ $$((n % 50)) != 0 ] || \
			echo "  compiled $$n of up to $${all:=$$($(GO) list -deps -tags $(TAGS) $(PROGRAMS) | wc -l)} packages" ;; \
		esac; done

.PHONY: demo
demo: build ## start a broker, run a short spike against it, verify every record, show the verdict (about a minute)
	bin/loadscript run scripts/spike.star --duration 45s --rate 1k/s \
		--spike-rate 5k/s --spike-duration 10s --out demo-results

# Tests and lint use the tags and linker flags of `make build`: the shipped configuration is the tested one, and all share
# one build cache. GOFLAGS also reaches the go commands that tests run.
CHECKS := test test-portable test-often test-e2e test-race test-nightly test-release test-docs test-clients test-clients-once test-delivery test-integrations test-peers test-platforms coverage crash fuzz docs layers lint
$(CHECKS): export GOFLAGS := $(GOFLAGS) -tags=$(TAGS) -ldflags=$(LDFLAGS)
# The programs that end-to-end tests run; see tools/testenv.
STANDINS := ./loadscript/internal/cluster/testdata/fakestreambus
test-e2e test-nightly test-release test-docs test-clients test-clients-once test-delivery test-integrations test-peers test-platforms crash: export TEST_BIN := $(CURDIR)/bin
# Property tests have a fixed seed, except in a nightly run.
ifndef TEST_NIGHTLY
test test-e2e test-race coverage: export RAPID_SEED ?= 1
endif

# Many tests wait for elections and timeouts, so more of them run at a time than there are cores.
CORES   := $(shell getconf _NPROCESSORS_ONLN)
WIDE     = -p $(shell expr $(CORES) + 1)
TIMEOUT ?= $(if $(TEST_NIGHTLY),3h,15m)
# STRICT=1 fails a run in which a test was skipped, unless that test belongs to the nightly tier.
TESTED   = $(GO) run ./tools/tested$(if $(STRICT), -may-skip TEST_NIGHTLY)
# -vet=off: `make lint` runs go vet.
TEST     = -count=1 -vet=off -timeout $(TIMEOUT) $(WIDE)
E2E      = -only e2e -tags $(TAGS),e2e $(TEST)

# GOGC: linking and running the test binaries takes a tenth less CPU time with fewer garbage collections.
.PHONY: test
test: export GOGC ?= 400
test: WIDE = -p $(shell expr $(CORES) + 2)
test: ## in-process tests with fixed seeds; they need nothing but Go; PACKAGES=./... STRICT=1
	$(TESTED) $(TEST) $(or $(PACKAGES),./...)

##@ More tests
.PHONY: test-programs
test-programs: build
	$(GO) build -tags $(TAGS) -ldflags=$(LDFLAGS) -o bin/ $(STANDINS)

.PHONY: test-e2e
test-e2e: test-programs ## end-to-end tests: real processes, disks, a browser, the guides; PACKAGES=./... STRICT=1
	$(TESTED) $(E2E) $(or $(PACKAGES),./...)

.PHONY: test-platforms
test-platforms: build ## the deb in a guest with systemd, and the image under Podman; needs root and .ci/install platforms; TEST_NIGHTLY=1 for all cases; GUEST=bookworm STRICT=1
	$(TESTED) -tags $(TAGS),platforms $(TEST) ./deploy/platforms

# bench/peers is a module of its own, so ./... does not match it.
.PHONY: test-peers
test-peers: build ## the tests of bench/peers, the driver of make benchmark-peers; they need no Java
	$(GO) test -C bench/peers -tags $(TAGS),e2e $(TEST) ./...

# The race detector has nothing to find in packages that start no goroutines and share no state. A new package is
# race-tested unless it is listed here, and a large one runs a selection (testenv.LimitRace). A nightly run tests everything.
SEQUENTIAL := bench deploy docs internal scripts tools wire \
	broker/admin/internal broker/clients broker/cmd broker/sim \
	$(addprefix broker/internal/,base/immutable cluster/decisions cluster/transport/rpc cluster/placement config console/content) \
	$(addprefix broker/internal/,console/search coordination/group/assign coordination/group/consumer) \
	$(addprefix broker/internal/,coordination/group/record coordination/group/share coordination/share/window) \
	$(addprefix broker/internal/,replicas/inflight replicas/topics/admit security/acl console/aclclient security/certs) \
	$(addprefix broker/internal/,testsupport/freeport testsupport/harness tier/format recovery/restore) \
	$(addprefix engine/,batch codec inspect proof repair) \
	$(addprefix engine/internal/,compact core epochs erased index logdir logstate producer recovery seal txn volume watermark) \
	loadscript/cmd $(addprefix loadscript/internal/,compare distributed evaluate gen ledger omb plan reply report saved schema script workload)
# The race tests of package broker are in broker/tests.
CONCURRENT = $(filter-out ./broker $(foreach p,$(SEQUENTIAL),./$(p) ./$(p)/%),$(patsubst $(MODULE)/%,./%,$(shell $(GO) list -find ./...)))

# atexit_sleep_ms: a binary built with -race would sleep for a second when it exits.
.PHONY: test-race
test-race: export GORACE := $(GORACE) atexit_sleep_ms=0
test-race: ## the in-process tests of the concurrent packages under the race detector; TEST_NIGHTLY=1 for all; PACKAGES=
	$(TESTED) -race -short $(TEST) $(or $(PACKAGES),$(if $(TEST_NIGHTLY),./...,$(CONCURRENT)))

.PHONY: test-nightly
test-nightly: export TEST_NIGHTLY := 1
test-nightly: TIMEOUT := 3h
test-nightly: test-programs ## both tiers with fresh seeds and large sizes, and a cluster of mixed versions; PACKAGES=./...
	$(TESTED) -tags $(TAGS),e2e $(TEST) $(or $(PACKAGES),./...)

.PHONY: test-release
test-release: export TEST_NIGHTLY := 1
test-release: build ## compare the operator's commands with those of the last release, which it builds from the git history
	$(TESTED) -tags $(TAGS),e2e $(TEST) -run '^TestCommandsOfTheLastRelease$$' ./broker/tests/operations

.PHONY: test-often
test-often: TIMES ?= 100
test-often: ## make test with fresh property seeds, then each test of at most 0.1 s TIMES=100 times more, to find flaky ones
	$(TESTED) -often $(TIMES) $(TEST) $(or $(PACKAGES),./...)

.PHONY: test-portable
test-portable: ## compile for macOS, and make test for the engine and the broker with the system calls that macOS uses; PACKAGES=
	GOOS=darwin GOARCH=arm64 $(GO) build ./broker/cmd/streambus ./broker/brokertest ./loadscript/cmd/loadscript
	GOOS=darwin GOARCH=arm64 $(GO) vet ./engine/... ./broker/... ./loadscript/...
	$(TESTED) -tags portable $(TEST) $(or $(PACKAGES),./engine/... ./broker/...)

.PHONY: test-uring
test-uring: ## make test for the engine and its io_uring backend
	$(MAKE) test PACKAGES='./engine ./engine/internal/uring'

# Test binaries write profiles. The programs that they start write counters to GOCOVERDIR, which -exec sets because go
# test would point it at a temporary directory.
COVERAGE := $(CURDIR)/bin/coverage
COVER     = -coverpkg=./... -covermode=set -exec 'env GOCOVERDIR=$(COVERAGE)/counters'

.PHONY: coverage
coverage: export TEST_BIN := $(COVERAGE)/bin
coverage: ## statement coverage of make test and make test-e2e together, programs included: bin/coverage/all.cover
	rm -rf $(COVERAGE) && mkdir -p $(COVERAGE)/counters && cp go.mod go.sum $(COVERAGE)
	$(GO) build -cover -coverpkg=./... -covermode=set -o $(TEST_BIN)/ $(PROGRAMS) $(STANDINS)
	$(TESTED) -tags $(TAGS),e2e $(TEST) -timeout 40m $(COVER) -coverprofile=$(COVERAGE)/tests.cover $(or $(PACKAGES),./...)
	$(GO) tool covdata textfmt -i $(COVERAGE)/counters -o $(COVERAGE)/programs.cover
	awk 'FNR > 1 || NR == 1' $(COVERAGE)/tests.cover $(COVERAGE)/programs.cover >$(COVERAGE)/all.cover
	$(GO) tool cover -func $(COVERAGE)/all.cover | tail -1

# BENCHTIME is the duration of one side of a round and COUNT the number of interleaved rounds; results are medians.
# On a busy machine, prefer many short rounds. BENCH=regexp selects benchmarks. RECORD=1 saves the output in
# bench/results; the latest output of each suite is always in RESULTS.
# VOLUME=cloud, or limits such as VOLUME=1000MB/s,16000,1ms, runs a suite on a model of a network volume (bench/volume),
# of VOLUME_SIZE with VOLUME_FS. Its results stay apart from those of the machine's own disk.
RESULTS ?= bin/benchmarks$(if $(VOLUME),/volume)
ON_VOLUME := $(GO) run ./bench/volume -limits $(VOLUME) $(if $(VOLUME_SIZE),-size $(VOLUME_SIZE)) $(if $(VOLUME_FS),-fs $(VOLUME_FS))
SUMMARY := $(GO) run ./tools/benchreport summary
KEPT := $(if $(VOLUME),$(ON_VOLUME) )$(GO) run ./bench/record -brief -summary '$(SUMMARY)' -last $(RESULTS) $(if $(RECORD),-record$(if $(VOLUME), -dir bench/results/volume))

##@ Benchmarks
.PHONY: benchmark
benchmark: ## the storage, protocol, client, load and peers suites and a report, about two hours; BENCHTIME= COUNT= RECORD=1 (saves the results and writes docs/reference/benchmarks.md)
	@echo '== benchmarks: storage, protocol, client, load, peers, and a report'
	$(MAKE) benchmark-storage FULL=1
	$(MAKE) benchmark-protocol
	$(MAKE) benchmark-client
	$(MAKE) benchmark-load
	$(MAKE) benchmark-peers
	$(MAKE) benchmark-report

.PHONY: benchmark-storage
benchmark-storage: BENCHTIME ?= 300ms
benchmark-storage: COUNT ?= 5
benchmark-storage: export FILL ?= 0
benchmark-storage: ## the storage engine beside bare programs, under 3 minutes; FULL=1 runs all cases, about 7; BENCHTIME=300ms COUNT=5 BENCH=regexp VOLUME=cloud FILL=1 RECORD=1 STREAMBUS_BENCH_GIB=1
	@echo '== storage: appends and reads against I/O baselines and the raw device'
	@$(KEPT) -name storage -- -vet=off -tags $(TAGS) -ldflags=$(LDFLAGS) -run '^$$' \
		-bench '$(or $(value BENCH),^BenchmarkStorage_)' $(if $(FULL)$(value BENCH),,-short) -benchtime $(COUNT)x -timeout 60m ./engine -args -storage.round=$(BENCHTIME)

.PHONY: benchmark-protocol
benchmark-protocol: BENCHTIME ?= 200ms
benchmark-protocol: COUNT ?= 5
benchmark-protocol: ## Kafka protocol encoding, decoding and compression, about a minute; BENCHTIME=200ms COUNT=5 BENCH=regexp RECORD=1
	@echo '== protocol: encoding, decoding and compression; no I/O'
	@$(KEPT) -name protocol -- -run '^$$' -bench '$(or $(value BENCH),^BenchmarkProtocol_)' -benchtime $(BENCHTIME) -count $(COUNT) -timeout 60m ./wire

.PHONY: benchmark-client
benchmark-client: BENCHTIME ?= 500ms
benchmark-client: COUNT ?= 5
benchmark-client: build ## a broker process against a baseline server, about 6 minutes; BENCHTIME=500ms COUNT=5 BENCH=regexp RECORD=1
	@echo '== client: produce, consume and end-to-end latency against a baseline server'
	@$(KEPT) -name client -- -run '^$$' -bench '$(or $(value BENCH),.)' -benchtime $(COUNT)x -timeout 60m ./bench -args -round=$(BENCHTIME)

.PHONY: benchmark-load
benchmark-load: BENCHTIME ?= 20s
benchmark-load: COUNT ?= 1
benchmark-load: build ## short runs of the bundled load scripts, in Go benchmark format, about 3 minutes; BENCHTIME=20s COUNT=1 SCRIPTS='spike latency' RECORD=1
	@echo '== load: each script against its own broker for $(BENCHTIME)'
	@$(KEPT) -name load -exec -- $(GO) run ./bench/load -duration $(BENCHTIME) -count $(COUNT) $(SCRIPTS)

.PHONY: benchmark-loadscript
benchmark-loadscript: build ## loadscript's pacing accuracy up to 200,000 records/s, and its throughput against kafka-producer-perf-test, about 2 minutes; RECORD=1
	@echo '== loadscript: pacing, and throughput against kafka-producer-perf-test'
	@echo 'Kafka is skipped without its jars, which make test-clients installs.'
	@PATH="$(CURDIR)/bin:$$PATH" KAFKA_JARS="$(or $(KAFKA_JARS),$(CURDIR)/bin/clients/kafka-4)" $(KEPT) -name loadscript -- \
		-run '^$$' -bench 'Pace|FullSpeed' -benchtime 1x -timeout 10m ./loadscript/internal/drive

.PHONY: benchmark-failover
benchmark-failover: FAULTS ?= 100
benchmark-failover: PEER_FAULTS ?= 10
benchmark-failover: PARTITIONS ?= 1000
benchmark-failover: build ## write unavailability when one broker of three is killed, partitioned or stopped, or all are, against Apache Kafka, about an hour; EVENTS=leader,silent FAULTS=100 PEER_FAULTS=10 PARTITIONS=1000 KAFKA_JARS=dir RECORD=1
	@echo '== failover: three StreamBus brokers, then Apache Kafka'
	@echo 'Kafka is skipped without its jars, which make test-clients installs.'
	@PATH="$(CURDIR)/bin:$$PATH" KAFKA_HOME="$(abspath $(or $(KAFKA_JARS),bin/clients/kafka-4))" $(KEPT) -name failover -- \
		-run '^$$' -bench '^BenchmarkFailover$$' -benchtime 1x -timeout 6h ./loadscript/internal/cluster -failover.faults=$(FAULTS) -failover.peer=$(PEER_FAULTS) -failover.partitions=$(PARTITIONS) $(if $(EVENTS),-failover.only=$(EVENTS))

.PHONY: benchmark-degraded
benchmark-degraded: build ## acks=all latency beside a slow disk and beside a catch-up, 3 runs of about 2 minutes; OTHER=path/streambus RECORD=1
	@echo '== degraded: one broker of three has a slow disk or a backlog; then full load'
	@$(KEPT) -name degraded -- -run '^$$' -bench '^BenchmarkDegraded_' -benchtime 1x -count 3 -timeout 20m ./bench \
		-args -degraded $(if $(OTHER),-degraded.other=$(abspath $(OTHER)))

# FEATURE runs one group of benchmarks as a suite of its own: $(call FEATURE,name,regexp,benchtime,packages and flags).
FEATURE = $(KEPT) -name $(1) -- -tags $(TAGS) -ldflags=$(LDFLAGS) -p 1 -run '^$$' -bench '$(2)' -benchtime $(3) -count $(COUNT) -timeout 60m $(4)

.PHONY: benchmark-features
benchmark-features: benchmark-brokertest benchmark-console benchmark-queues benchmark-schemas benchmark-tier ## the five suites below; COUNT=3 RECORD=1
benchmark-brokertest benchmark-console benchmark-queues benchmark-schemas benchmark-tier: COUNT ?= 3

.PHONY: benchmark-brokertest benchmark-console benchmark-queues benchmark-schemas benchmark-tier
benchmark-brokertest: ## an embedded broker's time to the first record against kfake, and its memory
	@$(call FEATURE,brokertest,^BenchmarkBrokertest_,9x,./broker/brokertest)
benchmark-console: ## the console's pages, its search, and what both cost producers
	@$(call FEATURE,console,^Benchmark(Console|Search)_,200ms,./broker/tests/console ./broker/internal/console/search)
benchmark-queues: ## share groups: throughput against a consumer group, pools of workers, and the pause of a failover
	@$(call FEATURE,queues,^BenchmarkShare_,1x,./broker/tests/groups ./broker/internal/coordination/group)
benchmark-schemas: ## the schema registry: lookup, registration, loading and validation
	@$(call FEATURE,schemas,^BenchmarkSchemas_,2s,./broker/internal/registry/rest)
benchmark-tier: ## tiered storage against a bare client, on SeaweedFS (.ci/install e2e); MIB=640
	@$(call FEATURE,tier,^Benchmark(Tier|Backup)_,1x,./broker/tests/tier -args -tier.s3 $(if $(MIB),-tier.mib=$(MIB)))

.PHONY: benchmark-peers
benchmark-peers: BENCHTIME ?= 1s
benchmark-peers: COUNT ?= 3
benchmark-peers: MIB ?= 3200
benchmark-peers: build ## short, bulk and steady loads against Apache Kafka, NATS JetStream and the raw device, about 90 minutes; BENCHTIME=1s COUNT=3 MIB=3200 PEERS='kafka nats' LOADS=steady,steady-wide,1MB,stock,memory SETTLE=2.5s IDLE=1m OTHER=path/streambus VOLUME=cloud RECORD=1
	@echo '== peers: the same disk, payloads and programs, in interleaved rounds'
	sh bench/peers/install.sh
	@$(KEPT) -name peers -exec -- bin/peers -round $(BENCHTIME) -count $(COUNT) -mib $(MIB) $(if $(LOADS),-loads $(LOADS)) $(if $(SETTLE),-settle $(SETTLE)) $(if $(IDLE),-idle $(IDLE)) $(if $(OTHER),-baseline $(OTHER)) $(PEERS)

.PHONY: benchmark-replicated
benchmark-replicated: BENCHTIME ?= 1s
benchmark-replicated: COUNT ?= 3
benchmark-replicated: MIB ?= 1024
benchmark-replicated: build ## latency and throughput of three brokers against three Apache Kafka nodes, about 5 minutes; BENCHTIME=1s COUNT=3 MIB=1024 SETTLE=2.5s KAFKA_JARS=dir RECORD=1
	@echo '== replicated: two warmed-up clusters on the same disk, in interleaved rounds'
	sh bench/peers/install.sh
	@$(KEPT) -name replicated -exec -- bin/peers -loads replicated -round $(BENCHTIME) -count $(COUNT) -mib $(MIB) $(if $(SETTLE),-settle $(SETTLE)) kafka

.PHONY: benchmark-share
benchmark-share: COUNT ?= 5
benchmark-share: build ## share group throughput against Apache Kafka, under two minutes; COUNT=5 KAFKA_JARS=dir RECORD=1
	@echo '== share groups: one broker each, median of $(COUNT) interleaved rounds'
	sh bench/peers/install.sh
	@$(KEPT) -name share -- -run '^$$' -bench '^BenchmarkShare_Kafka$$' -benchtime 1x -timeout 10m ./bench \
		-args -kafka=$(abspath $(or $(KAFKA_JARS),bin/peers-kafka)) -share.rounds=$(COUNT)

.PHONY: benchmark-codecs
benchmark-codecs: COUNT ?= 5
benchmark-codecs: build ## CPU cost of validating compressed batches, against Apache Kafka, about 3 minutes; COUNT=5 RECORD=1
	@echo '== codecs: StreamBus with and without compressed.records.check, and Kafka'
	sh bench/peers/install.sh
	@$(KEPT) -name codecs -exec -- bin/peers -loads codecs -count $(COUNT) $(if $(MIB),-mib $(MIB)) kafka

.PHONY: benchmark-sweep
benchmark-sweep: BENCHTIME ?= 20s
benchmark-sweep: OUT ?= bin/benchmarks/sweep
benchmark-sweep: build ## chart latency against throughput for StreamBus and Apache Kafka, about 15 minutes; BENCHTIME=20s OUT=dir SWEEP='--rates 5k/s,20k/s --repeat 6' KAFKA_JARS=dir RECORD=1 (also writes docs/sweep.svg)
	@echo '== sweep: one warmed-up broker each on the same disk, in interleaved runs'
	sh bench/peers/install.sh
	@$(KEPT) -name sweep -exec -- bin/peers -loads sweep -round $(BENCHTIME) $(if $(MIB),-mib $(MIB)) -out $(OUT) $(if $(SWEEP),-sweep '$(SWEEP)') kafka
	@$(if $(RECORD),cp $(OUT)/sweep.svg docs/sweep.svg)

.PHONY: benchmark-rules
benchmark-rules: BENCHTIME ?= 300ms
benchmark-rules: COUNT ?= 5
benchmark-rules: ## the cost of ACLs: authorization, updates and metadata for 1,000 topics, under a minute; BENCHTIME=300ms COUNT=5 RECORD=1
	@echo '== ACLs: 10,000 against few or none'
	@$(KEPT) -name rules -- -run '^$$' -bench '^BenchmarkRules_' -benchtime $(BENCHTIME) -count $(COUNT) ./broker/internal/security/acl ./broker/internal/server/api

.PHONY: benchmark-report
benchmark-report: ## bin/benchmarks/benchmarks.html and .md from this machine's last run of each suite; FROM=bench/results shows the recorded runs; RECORD=1 writes docs/reference/benchmarks.md too
	@echo '== a report of the last run of each suite'
	@$(GO) run ./tools/benchreport report -o $(RESULTS) $(wildcard $(or $(FROM),$(RESULTS))/*.txt)
	$(if $(RECORD),$(GO) run ./tools/benchreport docs)

# BASELINE is the directory with the older build and its results. A run has COUNT passes; fewer than 7 cannot detect a change.
BASELINE ?= bin/baseline

.PHONY: benchmark-baseline
benchmark-baseline: BENCHTIME ?= 300ms
benchmark-baseline: COUNT ?= 8
benchmark-baseline: ## save this commit's programs and results as the baseline for benchmark-compare, about 4 minutes; BASELINE=bin/baseline RECORD=1
	@echo '== a baseline of this commit, in $(BASELINE)'
	@$(GO) run ./bench/versus -tags '$(TAGS)' -keep $(BASELINE) -count $(COUNT) -round $(BENCHTIME)
	@$(if $(RECORD),$(KEPT) -name baseline -exec -- cat $(BASELINE)/results.txt >/dev/null)
	@$(SUMMARY) $(BASELINE)/results.txt

.PHONY: benchmark-compare
benchmark-compare: BENCHTIME ?= 300ms
benchmark-compare: COUNT ?= 8
benchmark-compare: MARGIN ?= 0.05
benchmark-compare: DETECT ?= 0.5
benchmark-compare: ## interleaved runs of this tree and the baseline, with a significance test, about 8 minutes; COUNT=8 MARGIN=0.05 DETECT=0.5 REMOVED=regexp BASELINE=bin/baseline; fails on a regression, or if it could have missed one
	@echo '== the baseline in $(BASELINE) against this tree, in interleaved passes'
	@$(if $(wildcard $(BASELINE)/results.txt),$(GO) run ./tools/benchreport plan -count $(COUNT) $(BASELINE)/results.txt)
	@$(GO) run ./bench/versus -tags '$(TAGS)' -base $(BASELINE) -out bin/compare -count $(COUNT) -round $(BENCHTIME)
	@$(TOOL) benchstat -filter '.unit:(ns/op OR MB/s OR CPU-s/GB OR p50-us OR p99-us)' bin/compare/base.txt bin/compare/new.txt >bin/compare/benchstat.txt
	@echo 'written: bin/compare/benchstat.txt'
	@$(GO) run ./tools/benchreport compare -margin $(MARGIN) -detect $(DETECT) $(if $(value REMOVED),-removed '$(value REMOVED)') bin/compare/base.txt bin/compare/new.txt

# RELEASE is the commit of the last release.
RELEASE ?= e08eeefc

.PHONY: benchmark-release
benchmark-release: BENCHTIME ?= 1s
benchmark-release: COUNT ?= 3
benchmark-release: MIB ?= 3200
benchmark-release: build ## latency and CPU against the last release, over rates and partition counts after a heavy load, about 15 minutes; fails on a regression; RELEASE=commit BENCHTIME=1s COUNT=3 MIB=3200 SETTLE=2.5s
	@echo '== this tree against the release $(RELEASE), in interleaved rounds'
	src=$$(mktemp -d) && trap 'rm -rf "$$src"' EXIT && git archive $(RELEASE) | tar -x -C "$$src" && \
		$(GO) build -C "$$src" -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS) -o $(CURDIR)/bin/streambus-release ./broker/cmd/streambus
	$(GO) build -C bench/peers -o $(CURDIR)/bin/peers .
	@bin/peers -loads release -baseline bin/streambus-release -round $(BENCHTIME) -count $(COUNT) -mib $(MIB) $(if $(SETTLE),-settle $(SETTLE)) none

# The profile targets profile the broker process under the load of BENCH.
PROFILED := ^BenchmarkProducer_Throughput$$/^client=franz-go$$/^durability=fsync$$/^record=1KiB$$/^codec=none$$/^partitions=10$$
PROFILE = mkdir -p bin/profiles && rm -f $(1) && $(GO) test -run '^$$' -bench '$(or $(value BENCH),$(PROFILED))' -benchtime 1x -timeout 10m ./bench -args -profile=$(CURDIR)/$(1) -profile.kind=$(2) -profile.seconds=$(or $(BENCHTIME),10) && \
	{ test -s $(1) || { echo 'no benchmark was profiled: list them with go test ./bench -list .; each / in BENCH starts a sub-benchmark pattern'; exit 1; }; }

##@ Profiles
.PHONY: profile-cpu
profile-cpu: build ## CPU profile of a broker under produce load: bin/profiles/cpu.pprof; BENCHTIME=10 (seconds) BENCH=regexp
	@echo '== the CPU profile of a broker under load'
	$(call PROFILE,bin/profiles/cpu.pprof,profile)
	$(GO) tool pprof -top -nodecount 25 bin/streambus bin/profiles/cpu.pprof

.PHONY: profile-mem
profile-mem: build ## allocation profile of a broker under produce load: bin/profiles/mem.pprof; BENCHTIME=10 (seconds) BENCH=regexp
	@echo '== the allocation profile of a broker under load'
	$(call PROFILE,bin/profiles/mem.pprof,allocs)
	$(GO) tool pprof -top -nodecount 25 -sample_index=alloc_space bin/streambus bin/profiles/mem.pprof

.PHONY: flamegraph
flamegraph: profile-cpu ## the CPU profile as an interactive flame graph: bin/profiles/cpu.svg
	$(GO) run ./tools/flamegraph bin/profiles/cpu.pprof >bin/profiles/cpu.svg
	@echo 'open bin/profiles/cpu.svg in a browser'

##@ More tests
.PHONY: test-docs
test-docs: build ## run every shell block of the guides that is not marked as skipped, slow ones too; GUIDE=deploy.md runs one guide
	GUIDES=all GUIDE=$(GUIDE) $(GO) test -tags $(TAGS),e2e -count=1 -v -timeout 60m ./docs -run '^TestGuides$$'

# CRASH_STATES  crash points in random histories
# LACKS         histories that exhaust disk space, file descriptors or memory
# CUTS          power cuts in each broker scenario; -1 cuts at every disk operation
# KILLS         kill -9 of a process
# POWERCUTS     power failures per file system; needs root, loop devices, mkfs.ext4 and mkfs.xfs
# FILLS         full-disk runs; needs the same
# FAULTS        histories in which each operation in turn is made to fail
# FLIPS         bit flips; -1 flips every bit (about an hour)
# LIES          histories within which each planted bug must be caught
# SEEDS         simulated clusters
# PLANTED       pattern for the tables of tools/planted whose bugs are planted; each bug recompiles its test
# MODELS        histories that compare the simulator's log with the engine
# LEADERS       kill -9 of leaders in a three-broker cluster
# CHAOS         network, disk and process faults in such a cluster
.PHONY: crash
crash: CRASH_STATES ?= 1000000
crash: LACKS ?= 100000
crash: CUTS ?= -1
crash: KILLS ?= 5000
crash: POWERCUTS ?= 100
crash: FILLS ?= 100
crash: FAULTS ?= 10
crash: FLIPS ?= -1
crash: LIES ?= 2000
crash: SEEDS ?= 1000000
crash: PLANTED ?= .
crash: MODELS ?= 10000
crash: LEADERS ?= 5000
crash: CHAOS ?= 2000
crash: export TEST_NIGHTLY := 1
crash: build ## crash and fault-injection tests that look for data loss, for hours; CRASH_STATES=1000000 LACKS=100000 CUTS=-1 KILLS=5000 POWERCUTS=100 FILLS=100 FAULTS=10 FLIPS=-1 LIES=2000 SEEDS=1000000 PLANTED=. MODELS=10000 LEADERS=5000 CHAOS=2000
	$(GO) test -tags $(TAGS),e2e -count=1 -v -timeout 24h ./engine -run '^Test(Crash|Shortage)Anywhere$$' -crash.states=$(CRASH_STATES) -shortage.states=$(LACKS)
	$(GO) test -tags $(TAGS),e2e -count=1 -v -timeout 24h ./broker/tests/durability -run '^TestPowerCut' -broker.cuts=$(CUTS)
	$(GO) test -tags $(TAGS),e2e -count=1 -v -timeout 24h ./engine/proof -proof.kills=$(KILLS) -proof.powercuts=$(POWERCUTS) -proof.fills=$(FILLS) \
		-proof.faults=$(FAULTS) -proof.flips=$(FLIPS) -proof.lies=$(LIES)
	$(GO) test -tags $(TAGS),e2e -count=1 -v -timeout 72h ./broker/sim -run '^(TestSeeds|TestTransactions|TestCorruption|TestAdminOperations|TestForceQuorum|TestPipelining|TestBursts|TestFullDisks|TestModel)$$' -sim.seeds=$(SEEDS) -model.histories=$(MODELS)
	$(GO) test -tags $(TAGS),e2e -count=1 -v -timeout 24h ./tools/planted -run '^TestPlanted$$/$(PLANTED)'
	$(GO) test -tags $(TAGS),e2e -count=1 -v -timeout 24h ./scripts -run '^Test(LeaderKills|Chaos)$$' -scripts.kills=$(LEADERS) -scripts.faults=$(CHAOS)

# PEER=cluster runs the same clients against three brokers, PEER=kafka against Apache Kafka to validate the tests.
# ROWS=regexp selects clients. RECORD=1 writes docs/reference/clients.md.
.PHONY: test-clients
test-clients: PEER ?= streambus
test-clients: build ## run real clients (Java, librdkafka, franz-go, Sarama, kafkajs, kafka-python, kcat, Kafka tools and Streams), edge-case requests against Apache Kafka, and loadscript's faults on a three-node Kafka cluster; installs the clients; needs root for apt-get
	sh broker/clients/install.sh
	$(GO) test -count=1 -v -tags $(TAGS),e2e,clients -timeout 30m -parallel 8 ./broker/clients -args -peer=$(PEER) -rows='$(ROWS)' $(if $(RECORD),-record)
	$(GO) test -count=1 -v -tags $(TAGS),clients -run 'ApacheAvro$$' ./wire/schema/avro
	GUIDE=integrations.md $(GO) test -tags $(TAGS),e2e -count=1 -v -timeout 10m -run '^TestGuides$$' ./docs
	$(GO) test -count=1 -v -tags $(TAGS),e2e,clients -timeout 20m -run 'Kafka|Java' ./broker/tests/... ./internal/client ./internal/keystore ./broker/internal/server/api ./loadscript/internal/cluster ./loadscript/internal/drive ./loadscript/cmd/loadscript

.PHONY: test-clients-once
test-clients-once: build ## the part of test-clients that every change runs: each real client once against one broker, delivery reports under faults, and two switches between clusters; installs them
	sh broker/clients/install.sh
	$(TESTED) -tags $(TAGS),e2e,clients $(TEST) -parallel 4 -run '^(TestClients|TestSwitches|TestDeliveryReports|TestForgottenProducersContinue)$$' ./broker/clients

.PHONY: test-delivery
test-delivery: build ## new Java, librdkafka and franz-go producers through FOR=20m of faults on three brokers; compares their delivery reports with the logs
	sh broker/clients/install.sh
	$(GO) test -v -count=1 -tags $(TAGS),e2e,clients -timeout 0 -run '^TestDeliveryReports$$' ./broker/clients -args -faults.for=$(or $(FOR),20m)

.PHONY: test-applications
test-applications: build ## loadscript tests a Kafka Streams application and a librdkafka service, on StreamBus and Apache Kafka; needs .ci/install clients
	$(GO) test -count=1 -v -tags $(TAGS),e2e,clients -timeout 30m -parallel 8 -run '^TestRealApplications$$' ./loadscript/cmd/loadscript

.PHONY: test-integrations
test-integrations: build ## OpenTofu with the Kafka provider, topicctl and Burrow against three brokers, through a restart; needs .ci/install integrations
	$(GO) test -v -tags $(TAGS),e2e,clients $(TEST) -run '^TestIntegrations$$' ./broker/clients -args -integrations=$(CURDIR)/bin/integrations

# Fuzz functions are discovered, so a new one needs no entry here.
.PHONY: fuzz
fuzz: FUZZTIME ?= 30s
fuzz: ## run every fuzz function of the module for FUZZTIME=30s each; FUZZ=regexp selects some
	@set -e; for pkg in $$($(GO) list ./...); do \
		list=$$($(GO) test -list '$(or $(FUZZ),^Fuzz)' $$pkg) || { echo "$$list"; exit 1; }; \
		for f in $$(echo "$$list" | grep '^Fuzz' || true); do \
			echo "== $$pkg $$f"; \
			$(GO) test -run '^$$' -fuzz "^$$f\$$" -fuzztime $(FUZZTIME) $$pkg; \
		done; \
	done

##@ Everyday
.PHONY: docs
docs: ## regenerate docs/reference and the package map from the source and bench/results
	$(GO) test -count=1 ./broker/cmd/streambus ./broker/admin/internal/mirror ./broker/internal/server/metrics ./broker/internal/server/api -run '^Test(Docs|Served)$$' -rewrite
	$(GO) test -count=1 ./broker/clients -run '^Test(Docs|EdgeCases)$$' -rewrite
	$(GO) test -count=1 ./loadscript/internal/script/docgen ./loadscript/cmd/loadscript -run '^Test(Page|Docs)$$' -update
	$(GO) test -count=1 ./docs -run '^TestPackageMap$$' -rewrite
	$(GO) run ./tools/benchreport docs

##@ More checks and generated files
.PHONY: manifest
manifest: ## render deploy/kubernetes.yaml from the Helm chart; installs Helm
	.ci/install helm
	$(GO) test -tags $(TAGS),e2e -count=1 ./deploy -run '^TestManifestIsTheChartsDefault$$' -rewrite

.PHONY: layers
layers: ## check the import policy (tools/layers/policy.txt)
	$(GO) test -count=1 ./tools/layers

##@ Everyday
.PHONY: clean
clean: ## remove build output and demo results
	rm -rf bin demo-results

.PHONY: lint
lint: ## gofmt, go vet and staticcheck, tagged tests included; rejects committed files over 1 MiB
	@big="$$(git ls-tree -rl HEAD 2>/dev/null | awk '$$4 > 1048576 { print $$5 }')"; test -z "$$big" || { echo "$$big"; echo 'these files exceed 1 MiB: remove build output and downloads with git rm --cached'; exit 1; }
	@files="$$(gofmt -l $(filter-out bin/,$(wildcard */)))"; test -z "$$files" || { echo "$$files"; echo 'run gofmt -w on the files above'; exit 1; }
	$(GO) vet -tags $(TAGS),e2e,clients,platforms ./...
	$(GO) vet -C bench/peers -tags $(TAGS),e2e ./...
	$(GO) vet -tags= ./engine/internal/uring
	GOGC=400 GOMEMLIMIT=4GiB $(TOOL) staticcheck -tags $(TAGS),e2e,clients,platforms ./...

##@ More checks and generated files
# Each directory is checked by itself, because their files share names.
.PHONY: lint-python
lint-python: ## type-check the Python programs with mypy; needs .ci/install clients mypy
	for dir in $(sort $(dir $(shell find $(filter-out bin/,$(wildcard */)) -name '*.py'))); do \
		bin/mypy/bin/mypy --python-executable bin/clients/python/bin/python --cache-dir bin/mypy/cache \
			--disallow-untyped-defs --ignore-missing-imports $$dir || exit; \
	done

.PHONY: lint-js
lint-js: ## type-check the JavaScript against its JSDoc types with tsc; needs .ci/install clients tsc
	for project in tools/tsc/tsconfig.*.json; do bin/tsc/node_modules/.bin/tsc --project $$project || exit; done

# actionlint is not in go.mod, so that it adds nothing to the product's dependencies.
.PHONY: lint-workflows
lint-workflows: ## check .github/workflows with actionlint
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

# apidiff exits 0 whatever it finds. It skips internal packages.
.PHONY: lint-api
lint-api: ## check that the Go API is compatible with that of the last release, and list what it adds; RELEASE=commit
	rm -rf bin/api && mkdir -p bin/api/release && git archive $(RELEASE) | tar -x -C bin/api/release
	$(GO) build -modfile=tools/dev/go.mod -o bin/api/ golang.org/x/exp/cmd/apidiff
	cd bin/api/release && ../apidiff -m -w ../release.api $(MODULE) 2>&1 | { ! grep -v '^Ignoring internal package'; }
	bin/api/apidiff -m bin/api/release.api $(MODULE) 2>&1 | sed -n '/^Compatible changes/,$$p' | sed '1s/.*/Added since $(RELEASE), and promised from the next release on:/'
	bin/api/apidiff -m -incompatible bin/api/release.api $(MODULE) 2>&1 | { ! grep -v '^Ignoring internal package'; }
	rm -rf bin/api
