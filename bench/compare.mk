# Comparisons of this tree with a baseline or a release. The Makefile includes this file.

##@ Benchmarks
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
