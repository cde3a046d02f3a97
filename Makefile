# StreamBus. A bare `make` lists the everyday targets, and `make help-all` all of them.
GO        ?= go
TAGS      := iouring
LDFLAGS   := -checklinkname=0
PROGRAMS  := ./broker/cmd/streambus ./loadscript/cmd/loadscript ./tools/wiredump ./tools/governor ./tools/preflight
MODULE     = $(shell $(GO) list -m)
# `go tool` would ignore the compiler flags in GOFLAGS, and so compile the standard library a second time.
TOOL       = $(GO) run -modfile=tools/dev/go.mod
PROGRESS  := sh tools/dev/progress.sh
.DEFAULT_GOAL := help

# A line "##@ Heading" starts or continues a group of targets. The groups are listed in the order of their first line.
##@ Everyday
.PHONY: help help-all
help:
	@printf '  %-18s %s\n' \
		demo 'build, start a broker, run a load spike, verify every record' \
		build 'build the programs into bin/' \
		test 'the quick tests; FULL=1 adds the slow ones' \
		test-e2e 'tests with real processes, disks and a browser' \
		lint 'gofmt, go vet and staticcheck' \
		docs 'regenerate the reference pages' \
		benchmark-storage 'measure the storage engine' \
		benchmark-baseline 'save this commit as the baseline' \
		benchmark-compare 'compare this tree with the baseline' \
		clean 'remove build output'
	@printf '\n`make help-all` lists all targets and their variables.\n'

help-all: ## list all targets
	@awk -F ':.*## ' 'function wrap(name, text,  words, count, i, line, out) { \
			count = split(text, words, " "); line = sprintf("  %-20s", name); \
			for (i = 1; i <= count; i++) { \
				if (length(line " " words[i]) > 80) {out = out line "\n"; line = sprintf("%22s", "")} \
				line = line " " words[i]} \
			return out line "\n"} \
		/^##@ / {g = substr($$0, 5); if (!(g in list)) order[n++] = g} \
		/^[a-z0-9-]+:.*## / {list[g] = list[g] wrap($$1, $$2)} \
		END {for (i = 0; i < n; i++) printf "%s%s\n%s", i ? "\n" : "", order[i], list[order[i]]}' $(MAKEFILE_LIST)

.PHONY: build
build: ## build bin/: streambus, loadscript, wiredump, governor, preflight
	@echo 'building the programs in bin/; the first build takes a few minutes'
	@$(PROGRESS) compiling $(GO) build -tags $(TAGS) -ldflags=$(LDFLAGS) -o bin/ $(PROGRAMS)

.PHONY: demo
demo: build ## start a broker, run a short spike against it, verify every record, show the verdict (about a minute)
	bin/loadscript run scripts/spike.star --duration 45s --rate 1k/s \
		--spike-rate 5k/s --spike-duration 10s --correctness-only --out demo-results

# Tests and lint use the tags and linker flags of `make build`: the shipped configuration is the tested one, and all share
# one build cache. GOFLAGS also reaches the go commands that tests run.
CHECKS := test test-portable test-often test-e2e test-race test-nightly test-release test-docs test-clients test-clients-once test-delivery test-differential test-integrations test-peers test-platforms coverage crash fuzz docs layers lint
$(CHECKS): export GOFLAGS := $(GOFLAGS) -tags=$(TAGS) -ldflags=$(LDFLAGS)
# The programs that end-to-end tests run; see tools/testenv.
STANDINS := ./loadscript/internal/cluster/testdata/fakestreambus
test-e2e test-nightly test-release test-docs test-clients test-clients-once test-delivery test-differential test-integrations test-peers test-platforms crash: export TEST_BIN := $(CURDIR)/bin
# Property tests have a fixed seed, except in a nightly run.
ifndef TEST_NIGHTLY
test test-e2e test-race coverage: export RAPID_SEED ?= 1
# The race run checks a quarter of their cases, as testenv.Rounds does for the other random tests.
test-race: export RAPID_CHECKS ?= 25
endif

# Many tests wait for elections and timeouts, so more of them run at a time than there are cores.
CORES   := $(shell getconf _NPROCESSORS_ONLN)
WIDE     = -p $(shell expr $(CORES) + 1)
TIMEOUT ?= $(if $(TEST_NIGHTLY),3h,15m)
# STRICT=1 fails a run in which a test was skipped, unless that test belongs to the nightly tier.
TESTED   = $(PROGRESS) 'compiling and testing' $(GO) run ./tools/tested$(if $(STRICT), -may-skip TEST_NIGHTLY)
# -vet=off: `make lint` runs go vet.
CACHED   = -vet=off -timeout $(TIMEOUT) $(WIDE)
TEST     = -count=1 $(CACHED)

# Go's test cache misses variables that are read before the tests start, as rapid's and some seeds are.
UNCACHED = $(or $(TEST_SEED),$(filter-out 1,$(RAPID_SEED)),$(filter-out RAPID_SEED,$(filter RAPID_%,$(.VARIABLES))))
# A quick run checks a quarter of each property's cases, as testenv.Sample does for the other random tests.
QUICK    = RAPID_CHECKS=$(or $(RAPID_CHECKS),25) $(TESTED) -short $(if $(UNCACHED),$(TEST),$(CACHED))

.PHONY: test
ifdef E2E
# One run compiles and links each package's tests once.
test: test-programs
test: export TEST_BIN := $(CURDIR)/bin
test: TEST += -tags $(TAGS),e2e
endif
# The go command, the linters and the test binaries take a tenth less CPU time with fewer garbage collections. tools/testenv
# keeps the programs under test from inheriting that.
test test-clients-once lint: export GOGC ?= 400
test: WIDE = -p $(shell expr $(CORES) + 2)
test: ## in-process tests, which need nothing but Go; FULL=1 adds the slow and real-time ones, and ignores Go's test cache; E2E=1 adds make test-e2e to that; PACKAGES=./... STRICT=1
	@$(if $(FULL)$(E2E)$(STRICT)$(TEST_NIGHTLY),$(TESTED) $(TEST),$(QUICK)) $(or $(PACKAGES),./...)

##@ More tests
.PHONY: test-programs
test-programs: build
	$(GO) build -tags $(TAGS) -ldflags=$(LDFLAGS) -o bin/ $(STANDINS)

.PHONY: test-e2e
test-e2e: test-programs ## end-to-end tests: real processes, disks, a browser, the guides; PACKAGES=./... STRICT=1
	$(TESTED) -only e2e -tags $(TAGS),e2e $(TEST) $(or $(PACKAGES),./...)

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
	$(addprefix broker/internal/,testsupport/harness tier/format recovery/restore) \
	$(addprefix engine/,batch codec inspect proof repair) \
	$(addprefix engine/internal/,compact core digest diskmodel epochs erased index logdir logstate producer recovery seal txn volume watermark) \
	loadscript/cmd $(addprefix loadscript/internal/,plan script ledger report evaluate output/compare output/sweep) \
	$(addprefix loadscript/internal/records/,gen inputfile schema stamps topiccheck)
# The race tests of package broker are in broker/tests. Package pace is the only concurrent one in its folder.
CONCURRENT = $(filter-out ./broker $(foreach p,$(SEQUENTIAL),./$(p) ./$(p)/%),$(patsubst $(MODULE)/%,./%,$(shell $(GO) list -find ./...))) \
	./loadscript/internal/plan/pace
RACED = $(or $(PACKAGES),$(if $(TEST_NIGHTLY),./...,$(CONCURRENT)))

# atexit_sleep_ms: a binary built with -race would sleep for a second when it exits.
.PHONY: test-race
test-race: export GORACE := $(GORACE) atexit_sleep_ms=0
test-race: ## the in-process tests of the concurrent packages under the race detector; TEST_NIGHTLY=1 for all; PACKAGES=
	$(TESTED) -race -short $(TEST) $(RACED)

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
test-portable: ## build and vet everything for macOS, and make test for the engine and the broker with the system calls that macOS uses; PACKAGES=
	GOOS=darwin GOARCH=arm64 $(GO) build ./...
	GOOS=darwin GOARCH=arm64 $(GO) vet ./...
	$(TESTED) -tags portable $(TEST) $(or $(PACKAGES),./engine/... ./broker/...)

.PHONY: test-uring
test-uring: test-plain ## make test for the engine and its io_uring backend, and make test-plain
	$(MAKE) test FULL=1 PACKAGES='./engine ./engine/internal/uring'

# Without the tag, x/sys maps the ring in place of giouring. No other code differs.
.PHONY: test-plain
test-plain: ## test the io_uring backend as go install builds it, without the tag and the linker flag
	$(GO) test -tags= -ldflags= $(TEST) ./engine/internal/uring
	$(GO) test -tags=e2e -ldflags= $(TEST) -run '^TestFlush$$/ext4/^uring-(linked|shared)$$' ./engine/proof

# Test binaries write profiles. The programs that they start write counters to GOCOVERDIR, which -exec sets because go
# test would point it at a temporary directory.
COVERAGE := bin/coverage
COVER     = -coverpkg=./... -covermode=set -exec 'env "GOCOVERDIR=$(abspath $(COVERAGE))/counters"'

.PHONY: coverage
coverage: export TEST_BIN := $(abspath $(COVERAGE))/bin
coverage: ## statement coverage of make test and make test-e2e together, programs included: bin/coverage/all.cover
	rm -rf $(COVERAGE) && mkdir -p $(COVERAGE)/counters && cp go.mod go.sum $(COVERAGE)
	$(GO) build -cover -coverpkg=./... -covermode=set -o $(COVERAGE)/bin/ $(PROGRAMS) $(STANDINS)
	$(TESTED) -tags $(TAGS),e2e $(TEST) -timeout 40m $(COVER) -coverprofile=$(COVERAGE)/tests.cover $(or $(PACKAGES),./...)
	$(GO) tool covdata textfmt -i $(COVERAGE)/counters -o $(COVERAGE)/programs.cover
	awk 'FNR > 1 || NR == 1' $(COVERAGE)/tests.cover $(COVERAGE)/programs.cover >$(COVERAGE)/all.cover
	$(GO) tool cover -func $(COVERAGE)/all.cover | tail -1

# RELEASE is the commit of the last release.
RELEASE ?= $(shell awk '!/^\#/ && $$2 {commit = $$2} END {print commit}' internal/release/releases.txt)

include bench/suites.mk bench/compare.mk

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
	$(GO) test -count=1 -v -tags $(TAGS),e2e,clients -timeout 20m -run 'Kafka|Java' ./broker/tests/... ./wire/client ./internal/keystore ./broker/internal/server/api ./loadscript/internal/cluster ./loadscript/internal/runner ./loadscript/cmd/loadscript

.PHONY: test-clients-once
test-clients-once: build ## the short part of test-clients: each real client once against one broker, delivery reports under faults, the short differential test, and two switches between clusters; installs them
	sh broker/clients/install.sh
	$(TESTED) -tags $(TAGS),e2e,clients $(TEST) -parallel 4 -run '^(TestClients|TestSwitches|TestDeliveryReports|TestDifferential(Docs|Facts)?)$$' ./broker/clients

.PHONY: test-differential
test-differential: export TEST_NIGHTLY := 1
test-differential: build ## real clients in the same situations on three brokers of Apache Kafka and of StreamBus; RECORD=1 rewrites Kafka's results; needs strace and root
	sh broker/clients/install.sh
	$(GO) test -v -count=1 -tags $(TAGS),e2e,clients -timeout 40m -run '^TestDifferential' ./broker/clients $(if $(RECORD),-args -record)

.PHONY: test-delivery
test-delivery: build ## new Java, librdkafka and franz-go producers through FOR=20m of faults on three brokers; compares their delivery reports with the logs
	sh broker/clients/install.sh
	$(GO) test -v -count=1 -tags $(TAGS),e2e,clients -timeout 0 -run '^TestDeliveryReports$$' ./broker/clients -args -faults.for=$(or $(FOR),20m)

.PHONY: test-applications
test-applications: build ## loadscript tests a Kafka Streams application and a librdkafka service, on StreamBus and Apache Kafka; needs .ci/install clients
	$(GO) test -count=1 -v -tags $(TAGS),e2e,clients -timeout 30m -parallel 8 -run '^Test(RealApplications|LifecycleThroughAFailover)$$' ./loadscript/cmd/loadscript

.PHONY: test-integrations
test-integrations: build ## OpenTofu with the Kafka provider, topicctl and Burrow against three brokers, through a restart; needs .ci/install integrations
	$(GO) test -v -tags $(TAGS),e2e,clients $(TEST) -run '^TestIntegrations$$' ./broker/clients -args -integrations="$(CURDIR)/bin/integrations"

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
docs: ## regenerate docs/reference from the source and bench/results
	$(GO) test -count=1 ./broker/cmd/streambus ./broker/admin/internal/mirror ./broker/internal/server/metrics ./broker/internal/server/api -run '^Test(Docs|Served)$$' -rewrite
	$(GO) test -count=1 -tags $(TAGS),e2e,clients ./broker/clients -run '^Test(Docs|DifferentialDocs|EdgeCases)$$' -rewrite
	$(GO) test -count=1 ./loadscript/internal/script/docgen ./loadscript/cmd/loadscript -run '^Test(Page|Docs)$$' -update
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
lint: ## gofmt, go vet and staticcheck, tagged tests included; rejects side effects in if headers, and committed files over 1 MiB
	@big="$$(git ls-tree -rl HEAD 2>/dev/null | awk '$$4 > 1048576 { print $$5 }')"; test -z "$$big" || { echo "$$big"; echo 'these files exceed 1 MiB: remove build output and downloads with git rm --cached'; exit 1; }
	@files="$$(gofmt -l $(filter-out bin/,$(wildcard */)))"; test -z "$$files" || { echo "$$files"; echo 'run gofmt -w on the files above'; exit 1; }
	$(GO) run ./tools/internal/ifheaders $(filter-out bin/,$(wildcard */))
	$(GO) vet -tags $(TAGS),e2e,clients,platforms ./...
	$(GO) vet -C bench/peers -tags $(TAGS),e2e ./...
	$(GO) vet -C tools/dev ./...
	$(GO) vet -tags= ./engine/internal/uring
	GOMEMLIMIT=4GiB $(TOOL) honnef.co/go/tools/cmd/staticcheck -tags $(TAGS),e2e,clients,platforms ./...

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
	for project in tools/dev/tsc/tsconfig.*.json; do bin/tsc/node_modules/.bin/tsc --project $$project || exit; done

# actionlint is not in go.mod, so that it adds nothing to the product's dependencies.
.PHONY: lint-workflows
lint-workflows: ## check .github/workflows with actionlint
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12

# PROMISED matches apidiff's lines about the Go API that docs/reference/compatibility.md promises: whole packages, and
# then single names with their fields and methods.
PROMISED = -e '^- (\./|package $(MODULE)/)broker/(brokertest|admin)[.:]' \
	-e '^- \./broker\.[(*]*(LoadConfig|New|Options|Broker|Config|ConfigSources)\b' \
	-e '^- \./broker/internal/config\.[(*]*(Config|Sources)\b' \
	-e '^- \./engine/disk\.[(*]*(FS|File|Entry)\b' \
	-e '^- package $(MODULE)/(broker|broker/internal/config|engine/disk):'

# The names that the release marks as deprecated are not promised, so they are taken out of its copy.
.PHONY: lint-api
lint-api: ## check the promised Go API against the last release with apidiff; RELEASE=commit
	@set -e; dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; export GOGC=400 GOMEMLIMIT=2GiB; \
	git archive --prefix=release/ -o "$$dir/release.tar" $(RELEASE) || { echo 'this needs the git history: run git fetch --unshallow'; exit 1; }; \
	tar -x -f "$$dir/release.tar" -C "$$dir" --exclude=broker/admin/deprecated.go; \
	$(GO) run -C tools/dev ./apidiff "$$dir/release" "$(CURDIR)" >"$$dir/changes"; \
	if grep -E $(PROMISED) "$$dir/changes" | grep -vF 'admin.MirrorOptions.Rules: removed'; then \
		echo 'the changes above break the Go API that release $(RELEASE) promises'; exit 1; \
	fi
