# The benchmark suites and the profiles. The Makefile includes this file.

# BENCHTIME is the duration of one side of a round and COUNT the number of interleaved rounds; results are medians.
# On a busy machine, prefer many short rounds. BENCH=regexp selects benchmarks. RECORD=1 saves the output in
# bench/results; the latest output of each suite is always in RESULTS. RAW=1 also prints it, in place of the progress.
# VOLUME=cloud, or limits such as VOLUME=1000MB/s,16000,1ms, runs a suite on a model of a network volume (bench/volume),
# of VOLUME_SIZE with VOLUME_FS. Its results stay apart from those of the machine's own disk.
RESULTS ?= bin/benchmarks$(if $(VOLUME),/volume)
ON_VOLUME := $(GO) run ./bench/volume -limits $(VOLUME) $(if $(VOLUME_SIZE),-size $(VOLUME_SIZE)) $(if $(VOLUME_FS),-fs $(VOLUME_FS))
CHECK_SPACE = $(GO) run ./bench/record -space '$(NEED_SPACE)'
SUMMARY := $(GO) run ./tools/benchreport summary
KEPT = $(if $(VOLUME),$(ON_VOLUME) )$(CHECK_SPACE) $(if $(RAW),,-brief) -summary '$(SUMMARY) -pool $(RESULTS)' -last $(RESULTS) $(if $(RECORD),-record$(if $(VOLUME), -dir bench/results/volume))
CLIENT = ./bench -vet=off -tags $(TAGS) -ldflags=$(LDFLAGS) -run '^$$'

# NEED_SPACE is the free space in TMPDIR without which a suite does not start. Its sizes add up, and the default is 1 GiB.
benchmark-storage benchmark-techniques: NEED_SPACE ?= 4GiB $(STREAMBUS_BENCH_GIB)GiB
benchmark-client benchmark-load benchmark-baseline benchmark-compare: NEED_SPACE ?= 5GiB
benchmark-loadscript benchmark-failover benchmark-degraded benchmark-share benchmark-codecs benchmark-tier: NEED_SPACE ?= 5GiB
benchmark-sweep benchmark-scenarios: NEED_SPACE ?= 10GiB
benchmark-peers benchmark-release: NEED_SPACE ?= 10GiB $(MIB)MiB
benchmark benchmark-targets: NEED_SPACE ?= 25GB
benchmark-replicated benchmark-tls: NEED_SPACE ?= 30GB

##@ Benchmarks
.PHONY: benchmark
benchmark: ## the storage, protocol, client and targets suites and a report, about 20 minutes; needs only Go; BENCHTIME= COUNT= RECORD=1 (saves the results and writes docs/reference/benchmarks.md)
	@echo '== benchmarks: storage, protocol, client, targets, and a report'
	@$(CHECK_SPACE)
	$(MAKE) benchmark-storage
	$(MAKE) benchmark-protocol
	$(MAKE) benchmark-client
	$(MAKE) benchmark-targets
	$(MAKE) benchmark-report

# STORAGE runs benchmarks of the engine as a suite: $(call STORAGE,name,regexp,flags and packages).
STORAGE = $(KEPT) -name $(1) -list -- -vet=off -tags $(TAGS) -ldflags=$(LDFLAGS) -p 1 -run '^$$' -bench '$(or $(value BENCH),$(2))' -timeout 60m $(3) \
	-args -storage.round=$(BENCHTIME) -storage.gib=$(STREAMBUS_BENCH_GIB)

.PHONY: benchmark-storage
benchmark-storage: BENCHTIME ?= 300ms
benchmark-storage: COUNT ?= 5
benchmark-storage: STREAMBUS_BENCH_GIB ?= 1
benchmark-storage: export FILL ?= 0
benchmark-storage: ## the storage engine beside bare programs, and then benchmark-techniques, about 7 minutes; FULL=1 runs all cases, about 11; BENCHTIME=300ms COUNT=5 BENCH=regexp VOLUME=cloud FILL=1 RECORD=1 STREAMBUS_BENCH_GIB=1
	@echo '== storage: appends and reads beside bare programs on the same disk'
	@$(call STORAGE,storage,^BenchmarkStorage_(Write|Read|Sequential|Random|Recovery)$$,$(if $(FULL)$(value BENCH),,-short) -benchtime $(COUNT)x ./engine ./broker/internal/server/listen)
	@$(if $(value BENCH),,$(if $(filter file,$(origin FILL)),unset FILL;) $(MAKE) --no-print-directory benchmark-techniques)

.PHONY: benchmark-techniques
benchmark-techniques: BENCHTIME ?= 150ms
benchmark-techniques: COUNT ?= 64
# Only the baselines write through the page cache, so a virtual machine's unused memory would inflate the gains.
benchmark-techniques: export FILL ?= 1
benchmark-techniques: STREAMBUS_BENCH_GIB ?= $(if $(VOLUME),0.125,1)
benchmark-techniques: ## what group commit, writing once, io_uring, mapped indexes and zero-copy sends gain, about 4 minutes; BENCHTIME=150ms COUNT=64 BENCH=regexp VOLUME=cloud RECORD=1
	@echo '== techniques: the engine with and without each, in paired rounds'
	@$(call STORAGE,techniques,^BenchmarkStorage_(GroupCommit|WriteOnce|Uring|Index|Send)$$,-benchtime 1x -count $(COUNT) ./engine ./broker/internal/server/listen)

.PHONY: benchmark-protocol
benchmark-protocol: BENCHTIME ?= 200ms
benchmark-protocol: COUNT ?= 5
benchmark-protocol: ## Kafka protocol encoding, decoding and compression, about a minute; BENCHTIME=200ms COUNT=5 BENCH=regexp RECORD=1
	@echo '== protocol: encoding, decoding and compression; no I/O'
	@$(KEPT) -name protocol -list -- -run '^$$' -bench '$(or $(value BENCH),^BenchmarkProtocol_)' -benchtime $(BENCHTIME) -count $(COUNT) -timeout 60m ./wire

.PHONY: benchmark-client
benchmark-client: BENCHTIME ?= 200ms
benchmark-client: COUNT ?= 3
benchmark-client benchmark-targets: export FILL ?= 0
benchmark-client: build ## a broker process against a baseline server, about 3 minutes; BENCHTIME=200ms COUNT=3 BENCH=regexp FILL=1 RECORD=1
	@echo '== client: produce, consume and end-to-end latency against a baseline server'
	@$(KEPT) -name client -list -- $(CLIENT) -benchtime 1x -count $(COUNT) -timeout 60m -bench '$(or $(value BENCH),.)' -skip '^BenchmarkTargets$$' -args -round=$(BENCHTIME)

.PHONY: benchmark-targets
benchmark-targets: BENCHTIME ?= 30s
benchmark-targets: COUNT ?= 1
benchmark-targets: build ## judge the performance targets in plaintext, with TLS, and with three replicas under TLS, about 8 minutes; COUNT=1 BENCH=Targets/rate RECORD=1
	@echo '== targets: each fixed rate for $(BENCHTIME)'
	@$(KEPT) -name targets -list -- $(CLIENT) -benchtime 1x -count $(COUNT) -timeout $(COUNT)h -bench '$(or $(value BENCH),^BenchmarkTargets$$)' -args -round=$(BENCHTIME)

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
		-run '^$$' -bench 'Pace|FullSpeed' -benchtime 1x -timeout 10m ./loadscript/internal/runner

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
		-args -degraded $(if $(OTHER),-degraded.other="$(abspath $(OTHER))")

.PHONY: benchmark-volumes
benchmark-volumes: BENCHTIME ?= 12s
benchmark-volumes: COUNT ?= 3
benchmark-volumes: build ## latency of three brokers with TLS on model volumes that are steady, pause or are slow, about 3 minutes; needs root; BENCHTIME=12s COUNT=3 RECORD=1
	@echo '== volumes: three brokers, each on a model of a network volume'
	$(GO) build -o bin/ ./bench/volume
	$(GO) test -c -o bin/bench.test -vet=off -tags $(TAGS) -ldflags=$(LDFLAGS) ./bench
	@$(KEPT) -name volumes -exec -- sh bench/volumes.sh -program bin/streambus -round $(BENCHTIME) -test.benchtime $(COUNT)x

# FEATURE runs one group of benchmarks as a suite of its own: $(call FEATURE,name,regexp,benchtime,packages and flags).
FEATURE = $(KEPT) -name $(1) -- -tags $(TAGS) -ldflags=$(LDFLAGS) -p 1 -run '^$$' -bench '$(or $(value BENCH),$(2))' -benchtime $(3) -count $(COUNT) -timeout 60m $(4)

.PHONY: benchmark-features
benchmark-features: benchmark-brokertest benchmark-console benchmark-queues benchmark-schemas benchmark-tier ## the five suites below, each of which takes BENCH=regexp; COUNT=3 RECORD=1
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

.PHONY: install-peers
install-peers:
	sh bench/peers/install.sh

benchmark-peers benchmark-replicated benchmark-tls: BENCHTIME ?= 1s
benchmark-peers benchmark-replicated benchmark-tls benchmark-scenarios: COUNT ?= 3

.PHONY: benchmark-peers
benchmark-peers: MIB ?= 3200
benchmark-peers: build install-peers ## short, bulk and steady loads against Apache Kafka, NATS JetStream and the raw device, about 80 minutes; BENCHTIME=1s COUNT=3 MIB=3200 PEERS='kafka nats' LOADS=steady,steady-wide,1MB,stock,memory SETTLE=2.5s IDLE=1m OTHER=path/streambus VOLUME=cloud RECORD=1
	@echo '== peers: the same disk, payloads and programs, in interleaved rounds'
	@$(KEPT) -name peers -exec -- bin/peers -round $(BENCHTIME) -count $(COUNT) -mib $(MIB) $(if $(LOADS),-loads $(LOADS)) $(if $(SETTLE),-settle $(SETTLE)) $(if $(IDLE),-idle $(IDLE)) $(if $(OTHER),-baseline $(OTHER)) $(PEERS)

.PHONY: benchmark-replicated
benchmark-replicated: MIB ?= 1024
benchmark-replicated: build install-peers ## latency and throughput of three brokers against three Apache Kafka nodes, about 12 minutes; BENCHTIME=1s COUNT=3 MIB=1024 SETTLE=2.5s KAFKA_JARS=dir RECORD=1
	@echo '== replicated: two warmed-up clusters on the same disk, in interleaved rounds'
	@$(KEPT) -name replicated -exec -- bin/peers -loads replicated -round $(BENCHTIME) -count $(COUNT) -mib $(MIB) $(if $(SETTLE),-settle $(SETTLE)) kafka

.PHONY: benchmark-tls
benchmark-tls: LOADS ?= stock,sustained-stock,sustained-1MB,catch-up,rate-1KiB,steady
benchmark-tls: TLS_PEERS = bin/peers -tls -round $(BENCHTIME) -count $(COUNT) $(if $(SETTLE),-settle $(SETTLE))
benchmark-tls: build install-peers ## one broker and three replicas against Apache Kafka, with TLS on every listener, about 50 minutes; BENCHTIME=1s COUNT=3 MIB=3200 LOADS=stock,steady SETTLE=2.5s KAFKA_JARS=dir RECORD=1
	@echo '== TLS: one broker each, and then clusters of three'
	@$(KEPT) -name tls -exec -- $(TLS_PEERS) -mib $(or $(MIB),3200) -loads $(LOADS) kafka
	@$(KEPT) -name replicated-tls -exec -- $(TLS_PEERS) -mib $(or $(MIB),1024) -loads replicated kafka

.PHONY: benchmark-scenarios
benchmark-scenarios: BENCHTIME ?= 30s
benchmark-scenarios: WARMUP ?= 10m
benchmark-scenarios: build install-peers ## the throughput, spike, soak and stress scenarios on three brokers against three Apache Kafka nodes, up to 30 minutes; BENCHTIME=30s COUNT=3 WARMUP=10m BENCH=regexp SETTLE=2.5s KAFKA_JARS=dir RECORD=1
	@echo '== scenarios: two warmed-up clusters on the same disk, in interleaved rounds'
	@$(KEPT) -name scenarios -exec -- bin/peers -loads scenarios -round $(BENCHTIME) -count $(COUNT) -warm-up $(WARMUP) -mib 1024 $(if $(value BENCH),-bench '$(value BENCH)') $(if $(SETTLE),-settle $(SETTLE)) kafka

.PHONY: benchmark-share
benchmark-share: COUNT ?= 5
benchmark-share: build install-peers ## share group throughput against Apache Kafka, under two minutes; COUNT=5 KAFKA_JARS=dir RECORD=1
	@echo '== share groups: one broker each, median of $(COUNT) interleaved rounds'
	@$(KEPT) -name share -- -run '^$$' -bench '^BenchmarkShare_Kafka$$' -benchtime 1x -timeout 10m ./bench \
		-args -kafka="$(abspath $(or $(KAFKA_JARS),bin/peers-kafka))" -share.rounds=$(COUNT)

.PHONY: benchmark-codecs
benchmark-codecs: COUNT ?= 5
benchmark-codecs: build install-peers ## CPU cost of validating compressed batches, against Apache Kafka, about 3 minutes; COUNT=5 RECORD=1
	@echo '== codecs: StreamBus with and without compressed.records.check, and Kafka'
	@$(KEPT) -name codecs -exec -- bin/peers -loads codecs -count $(COUNT) $(if $(MIB),-mib $(MIB)) kafka

.PHONY: benchmark-sweep
benchmark-sweep: BENCHTIME ?= 20s
benchmark-sweep: OUT ?= bin/benchmarks/sweep
benchmark-sweep: build install-peers ## chart latency against throughput for StreamBus and Apache Kafka, about 15 minutes; BENCHTIME=20s OUT=dir SWEEP='--rates 5k/s,20k/s --repeat 6' KAFKA_JARS=dir RECORD=1 (also writes docs/sweep.svg)
	@echo '== sweep: one warmed-up broker each on the same disk, in interleaved runs'
	@$(KEPT) -name sweep -exec -- bin/peers -loads sweep -round $(BENCHTIME) $(if $(MIB),-mib $(MIB)) -out $(OUT) $(if $(SWEEP),-sweep '$(SWEEP)') kafka
	@$(if $(RECORD),cp $(OUT)/sweep.svg docs/sweep.svg)

.PHONY: benchmark-rules
benchmark-rules: BENCHTIME ?= 300ms
benchmark-rules: COUNT ?= 5
benchmark-rules: ## the cost of ACLs: authorization, updates and metadata for 1,000 topics, under a minute; BENCHTIME=300ms COUNT=5 RECORD=1
	@echo '== ACLs: 10,000 against few or none'
	@$(KEPT) -name rules -list -- -run '^$$' -bench '^BenchmarkRules_' -benchtime $(BENCHTIME) -count $(COUNT) ./broker/internal/security/acl ./broker/internal/server/api

.PHONY: benchmark-report
benchmark-report: ## bin/benchmarks/benchmarks.html and .md from this machine's last run of each suite; FROM=bench/results shows the recorded runs; RECORD=1 writes docs/reference/benchmarks.md too
	@echo '== a report of the last run of each suite'
	@$(GO) run ./tools/benchreport report -o $(RESULTS) $(wildcard $(addprefix $(or $(FROM),$(RESULTS))/,*.txt volume/*.txt))
	$(if $(RECORD),$(GO) run ./tools/benchreport docs)

# The profile targets profile the benchmark BENCH, whose process has both the broker and its client.
PROFILED := ^BenchmarkProducer_Throughput$$/^client=franz-go$$/^durability=fsync$$/^record=1KiB$$/^codec=none$$/^partitions=10$$
PROFILE = mkdir -p bin/profiles && rm -f $(1) && \
	BENCH_ALL=1 $(GO) test ./bench -vet=off -tags $(TAGS) -ldflags=$(LDFLAGS) -o bin/profiles/bench.test -run '^$$' \
		-bench '$(or $(value BENCH),$(PROFILED))' -benchtime $(or $(BENCHTIME:s=),10)s -benchmem -$(2)profile $(1) >$(1).txt; \
	code=$$?; cat $(1).txt; test $$code = 0 && { grep -q ns/op $(1).txt || \
		{ echo 'no benchmark was profiled: list them with go test ./bench -list .; each / in BENCH starts a sub-benchmark pattern'; exit 1; }; }
# TOP lists the broker's part of a profile.
TOP := $(GO) tool pprof -top -nodecount 25 -relative_percentages -focus 'streambus/(broker|engine)'

##@ Profiles
.PHONY: profile-cpu
profile-cpu: ## CPU profile of a broker under produce load: bin/profiles/cpu.pprof; BENCHTIME=10 (seconds) BENCH=regexp
	@echo '== the CPU profile of a broker under load'
	@$(call PROFILE,bin/profiles/cpu.pprof,cpu)
	$(TOP) bin/profiles/cpu.pprof

.PHONY: profile-mem
profile-mem: ## allocation profile of a broker under produce load: bin/profiles/mem.pprof; BENCHTIME=10 (seconds) BENCH=regexp
	@echo '== the allocation profile of a broker under load'
	@$(call PROFILE,bin/profiles/mem.pprof,mem)
	$(TOP) -sample_index=alloc_space bin/profiles/mem.pprof

.PHONY: flamegraph
flamegraph: profile-cpu ## the CPU profile as an interactive flame graph: bin/profiles/cpu.svg
	$(GO) run ./tools/flamegraph bin/profiles/cpu.pprof >bin/profiles/cpu.svg
	@echo 'open bin/profiles/cpu.svg in a browser'
