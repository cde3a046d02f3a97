# Comparisons of this tree with a baseline or a release. The Makefile includes this file.

##@ Benchmarks
# BASELINE is the directory with the older build and its results. A comparison takes COUNT pairs of samples from two
# processes, twice, and then repeats the undecided benchmarks for up to LIMIT.
BASELINE ?= bin/baseline
VERSUS = $(PROGRESS) 'building and measuring' $(if $(VOLUME),$(ON_VOLUME)) $(GO) run ./bench/versus -tags '$(TAGS)' -count $(COUNT) -round $(BENCHTIME) -bench '$(value BENCH)'

.PHONY: benchmark-baseline
benchmark-baseline: BENCHTIME ?= 40ms
benchmark-baseline: COUNT ?= 8
benchmark-baseline: ## save this commit's programs and results as the baseline for benchmark-compare, about a minute; BENCH=regexp BASELINE=bin/baseline RECORD=1
	@echo '== a baseline of this commit, in $(BASELINE)'
	@$(CHECK_SPACE)
	@$(VERSUS) -keep $(BASELINE)
	@$(if $(RECORD),$(KEPT) -name baseline -exec -- cat $(BASELINE)/results.txt >/dev/null)
	@$(SUMMARY) $(BASELINE)/results.txt

.PHONY: benchmark-compare
benchmark-compare: BENCHTIME ?= 40ms
benchmark-compare: COUNT ?= 8
benchmark-compare: MARGIN ?= 0.1
benchmark-compare: LIMIT ?= 10m
benchmark-compare: ## paired runs of this tree and the baseline, 3 to 12 minutes; fails unless it excludes a regression; BENCH=regexp MARGIN=0.1 COUNT=8 LIMIT=10m REMOVED=regexp BASELINE=bin/baseline
	@echo '== the baseline in $(BASELINE) against this tree, in paired rounds'
	@$(CHECK_SPACE)
	@rm -f bin/compare/*.txt
	@$(VERSUS) -base $(BASELINE) -out bin/compare -limit $(LIMIT) -margin $(MARGIN) $(if $(value REMOVED),-removed '$(value REMOVED)'); \
		verdict=$$?; test -f bin/compare/new.txt && \
		$(TOOL) golang.org/x/perf/cmd/benchstat bin/compare/base.txt bin/compare/new.txt >bin/compare/benchstat.txt && exit $$verdict

.PHONY: benchmark-release
benchmark-release: BENCHTIME ?= 500ms
benchmark-release: COUNT ?= 8
benchmark-release: LIMIT ?= 30m
benchmark-release: MIB ?= 3200
benchmark-release: build ## latency and CPU against the last release, over rates and partition counts after a heavy load, 30 to 60 minutes; fails unless it excludes a regression; RELEASE=commit BENCH=regexp BENCHTIME=500ms COUNT=8 LIMIT=30m MIB=3200 SETTLE=2.5s
	@echo '== this tree against the release $(RELEASE), in interleaved rounds'
	@$(CHECK_SPACE)
	src=$$(mktemp -d) && trap 'rm -rf "$$src"' EXIT && git archive $(RELEASE) | tar -x -C "$$src" && \
		$(GO) build -C "$$src" -trimpath -tags $(TAGS) -ldflags=$(LDFLAGS) -o "$(CURDIR)/bin/streambus-release" ./broker/cmd/streambus
	$(GO) build -C bench/peers -o "$(CURDIR)/bin/peers" .
	@bin/peers -loads release -bench '$(value BENCH)' -baseline bin/streambus-release -table bin/compare/release.txt -round $(BENCHTIME) -count $(COUNT) -limit $(LIMIT) -mib $(MIB) $(if $(SETTLE),-settle $(SETTLE)) none
