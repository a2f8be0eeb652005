# The one door: what a person or CI does here is a target of this file. `make help` lists them.
SHELL := /bin/bash
# Outside the clone, so that a fresh clone reuses what is compiled.
export CARGO_TARGET_DIR ?= $(HOME)/.cache/flamelake/target
# The two builds (docs/install.md). Each is a profile in Cargo.toml, and has a folder of that name.
LOCAL := --profile local --locked
OPTIMISED := --release --locked
LOCAL_BIN := $(CARGO_TARGET_DIR)/local/flamelake
OPTIMISED_BIN := $(CARGO_TARGET_DIR)/release/flamelake
# Of criterion, e.g. `--measurement-time 1`, or a name to run a few.
BENCH_ARGS ?= --noplot
# The server that tests and scripts start. Targets that use the local build say so.
PROFILE = release
export FLAMELAKE_BIN ?= $(CARGO_TARGET_DIR)/$(PROFILE)/flamelake
DATA ?= ./data
SERVER_ARGS = --target=all --storage.filesystem.dir=$(DATA) $(ARGS)
IS_MAC := $(filter Darwin,$(shell uname -s))
# The tests of connections read a server's memory and open files from /proc, which macOS lacks.
NOT_PORTABLE := $(if $(IS_MAC),test(/^limits::connections::/),none())
# The Rust tests that read ../shared, which is not part of the repository. `make golden` runs these, and `make test` all others.
GOLDEN_TESTS := \
  (binary(it) & test(/::(golden|cluster_golden|corpus)::/)) \
  | (binary(it) & test(/what_the_node_sdk_sends|real_files_(keep|have)_their|for_the_corpus|real_profiles_are_uploaded|for_the_shared_recordings/)) \
  | (package(flamelake-pprof) & test(/^corpus::/)) \
  | (package(flamelake-formats) & test(/^real_files::|real_recordings_say_what|a_recorded_request_is_taken/)) \
  | (package(flamelake-distributor) & test(/golden_pushes|profiles_of_the_corpus/)) \
  | (package(flamelake-promql) & test(prometheus_own_tests))
# Linters and the test runner, where scripts/lib/install-tools.sh puts them.
export PATH := $(HOME)/.cache/flamelake/tools-venv/bin:$(PATH)
# Of property tests: the same cases each time. Every night has its own.
SEED ?= 1
# The time in UTC at which each Rust test begins, e.g. `AT="next monday 02:15"`. Empty: now.
export FLAMELAKE_TEST_TIME = $(AT)
UNOPTIMISED_TESTS = $(if $(filter local,$(PROFILE)),OUTER_RUSTC_WRAPPER="$(RUSTC_WRAPPER)" RUSTC_WRAPPER="$(CURDIR)/scripts/lib/rustc-for-tests.sh")
RUN_TESTS = $(UNOPTIMISED_TESTS) PROPTEST_RNG_SEED=$(SEED) cargo nextest run --cargo-profile $(PROFILE) --locked $(if $(AT),--config .config/at-time.toml) --workspace
# Runs each of its arguments as a command, also after a failure, and ends with the number of skipped tests and their reasons.
COLLECT_SKIPS := python3 scripts/lib/skips.py collect
# Runs two commands at once, so that one computes while the other waits or uses one core. A pipeline fails with either, and Ctrl-C ends both.
SIDE_BY_SIDE = set -o pipefail; $(1) >&2 | $(2)

.PHONY: print-bin help run demo dev cluster-up local server build web page test run-tests test-release test-real quick check bench book chart-test docs-test image-test golden scorecard fuzz sim tools docs
.DEFAULT_GOAL := help

help: ## Show the targets.
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { print "  make " $$1 "\t" $$2 }' $(MAKEFILE_LIST) | expand -t 16

run: local ## Build what is missing and start Flamelake on port 4040 with data in ./data.
	exec $(LOCAL_BIN) $(SERVER_ARGS)

demo: local ## Build what is missing and open the web UI on three days of example data, which are removed at the end.
	exec $(LOCAL_BIN) demo $(ARGS)

local: tools page ## Build the server and command line as `run` and `test` do: only the code that takes a server's time is optimised.
	@[ -x $(LOCAL_BIN) ] || echo "Compiling the server. The first build takes a while (docs/install.md); later ones compile only what has changed."
	cargo build $(LOCAL) -p flamelake

dev: tools page ## Like `run`, but without any optimisation: for trying out an edit.
	cargo build --locked -p flamelake
	exec $(CARGO_TARGET_DIR)/debug/flamelake $(SERVER_ARGS)

server: tools page ## Build the fully optimised server and command line, for production and benchmarks.
	@[ -x $(OPTIMISED_BIN) ] || echo "Compiling the optimised server. The first build takes a while (docs/install.md); later ones compile only what has changed."
	cargo build $(OPTIMISED) -p flamelake

build: server ## Build these and the tools of benchmarks and simulation.
	cargo build $(OPTIMISED) --workspace --bins

test: PROFILE = local
test: run-tests ## Install what the tests need, run them all, and list those that were skipped. With CI=true, a skip for an installable tool fails.

run-tests quick: export FLAMELAKE_SHARED = none
run-tests: tools page
	@echo "After 'make run', the first 'make test' takes about 35 minutes on two cores. 'make quick' runs fewer tests."
	@echo "Step 1 of 2: compiling the tests, and installing the programs that they use."
	@scripts/lib/install-tools.sh runner
	@$(call SIDE_BY_SIDE,scripts/lib/install-tools.sh test,$(RUN_TESTS) --no-run)
	@echo "Step 2 of 2: testing the web UI, the HTTP API, the scripts and the Rust code. Each test prints its number and the total."
	@$(COLLECT_SKIPS) '$(RUN_TESTS) -E "not ($(GOLDEN_TESTS))"'

test-release: export FLAMELAKE_FULL_TESTS = 1
test-release: SEED = $(shell date +%Y%m%d)
test-release: run-tests ## Run all tests on the optimised build, with all rounds of the long ones; nightly.

test-real: server ## Test beside real third-party software (scripts/real); nightly, some hours. ONLY="NAME..." selects tests.
	@$(COLLECT_SKIPS) 'scripts/real/run.sh $(ONLY)'

quick: PROFILE = local
quick: tools page ## Run the tests that take two minutes: unit tests, laws, simulated stories, a test of each promise.
	@scripts/lib/install-tools.sh runner
	@$(COLLECT_SKIPS) '$(RUN_TESTS) --profile quick -E "not ($(GOLDEN_TESTS) | $(NOT_PORTABLE))"'

check: tools ## What CI checks besides tests: format, lints, dependencies, documentation.
	@scripts/lib/install-tools.sh check
	@$(call SIDE_BY_SIDE,scripts/check/lint.sh,scripts/check/lint-rust.sh $(LOCAL))

web: ## Build the web page (web/dist), which the server holds; needs Node.
	@scripts/generate/build-web.sh

page:
	@scripts/generate/build-web.sh try

bench: tools build ## Measure kernels by criterion, then a server under load. ONLY=NAME runs one benchmark with ARGS; OTHER_URL and OTHER_PID compare with a running server (docs/benchmarks.md).
ifneq ($(OTHER_URL)$(OTHER_PID),)
	scripts/bench/bench-compare.py beside $(ARGS) --url $(OTHER_URL) --pid $(OTHER_PID)
else
	$(if $(ONLY),,cargo bench --locked --profile release --workspace --bench '*' -- $(BENCH_ARGS))
	set -e; $(foreach name,$(or $(ONLY),growth server scaling drilldown memory tenants),$(or $(wildcard scripts/bench/bench-$(name).py),scripts/bench/bench-compare.py $(name)) $(ARGS);)
endif

cluster-up: tools build ## Start a whole cluster as processes: etcd, an S3 server, every role more than once (data in ./data-cluster).
	scripts/lib/install-tools.sh test
	scripts/lib/install-tools.sh s3
	scripts/drill/cluster-up.py $(ARGS)

chart-test: build ## Test the chart, the alerts, the dashboards and the links of the documentation.
	scripts/lib/install-tools.sh etcd_server
	scripts/lib/install-tools.sh s3
	CHART_PODS=1 scripts/check/helm-test.sh

docs-test: build ## Run every command of the documentation on a real server, the quick start from a clean clone; check keys and links. DOCS_BUILD=1 builds there too.
	scripts/lib/install-tools.sh recipes
	scripts/lib/install-tools.sh chart
	scripts/lib/install-tools.sh alertmanager
	scripts/generate/commands-page.py --check
	python3 scripts/check/docs-check.py
	$(HOME)/.cache/flamelake/helm-venv/bin/python scripts/check/receivers-check.py
	python3 scripts/check/runbooks-check.py
	python3 scripts/check/links-check.py

image-test: build ## Build the image and run it without privileges or network; start the systemd units. Needs root; bases come from Debian where there is no registry.
	scripts/lib/install-tools.sh image
	scripts/lib/install-tools.sh test
	scripts/lib/install-tools.sh s3
	scripts/check/systemd-test.sh
	scripts/check/image-test.sh

golden: PROFILE = local
golden: ## Run the tests that need ../shared, or the folder FLAMELAKE_SHARED: recorded answers and real profiles. Does nothing without it.
ifeq ($(wildcard $(or $(FLAMELAKE_SHARED),../shared)/.),)
	@echo "There is no folder $(or $(FLAMELAKE_SHARED),../shared), so the tests that need it were not run. 'make test' does not need it."
else
	@$(MAKE) --no-print-directory tools page
	@scripts/lib/install-tools.sh runner
	@scripts/lib/install-tools.sh test
	@$(COLLECT_SKIPS) '$(RUN_TESTS) --profile golden -E "$(GOLDEN_TESTS)"'
endif

scorecard: PROFILE = local
scorecard: local ## Play all recorded and made-up incidents, and print how often the start page is right. ARGS="--draws 10" draws more.
	scripts/check/scorecard.py $(addprefix --shared ,$(wildcard $(or $(FLAMELAKE_SHARED),../shared))) $(ARGS)

fuzz: tools ## Run each fuzz target for FUZZ_SECONDS (default 60).
	scripts/check/fuzz.sh

sim: tools ## Play SEEDS (default 10000) simulated stories of faults; SEED=n plays one and prints its trace (docs/simulation.md).
	cargo build $(OPTIMISED) --workspace --bin flamelake-sim
	$(CARGO_TARGET_DIR)/release/flamelake-sim

docs: PROFILE = local
docs: local ## Rewrite what is generated: the reference pages, the chart's schema and version, dashboards, licence texts.
	@scripts/lib/install-tools.sh check
	UPDATE_GOLDEN=1 cargo test $(LOCAL) --workspace --test command_line the_page_of_keys
	scripts/generate/metrics-page.py
	scripts/generate/commands-page.py
	UPDATE_GOLDEN=1 cargo test $(LOCAL) --workspace --lib the_served_document
	scripts/generate/api-page.py
	cd web/lint && npm ci --silent --no-progress && node wire-types.mjs
	scripts/generate/licenses.py
	scripts/generate/chart-schema.py
	scripts/generate/dashboards.py

book: ## Build the documentation as a site in ./book: the manual, and the internals.
	scripts/lib/install-tools.sh docs
	scripts/generate/build-books.py $(HOME)/.cache/flamelake/helm-venv/bin/mdbook

# The folder of the optimised build, unless only the local one exists.
print-bin:
	@if [ -x $(LOCAL_BIN) ] && [ ! -x $(OPTIMISED_BIN) ]; then dirname $(LOCAL_BIN); else dirname $(OPTIMISED_BIN); fi

tools:
	@scripts/lib/install-tools.sh build
