# `make demo`, `make test` and `make install` need only Go and make.

# All targets build in the same way and so share the build cache, tools included. Without file
# paths in the results, every checkout on a machine shares it too. The linker drops the data for
# debuggers, and not writing it saves a tenth of the time that compilers take.
SHARED     := -trimpath -gcflags=all=-dwarf=false
export GOFLAGS     := $(strip $(filter-out $(SHARED),$(GOFLAGS)) $(SHARED))
export CGO_ENABLED := 0

GOBIN      := $(CURDIR)/.bin
LINT       := v2.12.2
ACTIONLINT := v1.7.12
GOTESTSUM  := v1.13.0
VULNCHECK  := v1.11.0
# Releases are built with this Go, which the go command downloads: see docs/releasing.md. Everything else needs only the Go of go.mod.
RELEASE_GO := go1.27.3
# Later versions need modules that the public Go proxy does not have.
NFPM       := v2.43.0
VERSION    ?= $(or $(shell sh packaging/version.sh $(if $(filter release,$(MAKECMDGOALS)),--release)),$(error This source has no version))
LDFLAGS    := -s -w -X main.version=$(VERSION)
ARGS       ?=
PACKAGES   :=
PREFIX     ?= /usr/local
PLATFORMS  := linux/amd64 linux/arm64 linux/arm linux/riscv64 darwin/arm64 windows/amd64
comma      := ,
CORES      := $(shell nproc 2>/dev/null || getconf _NPROCESSORS_ONLN)

DASHBOARD  := node/dashboard
# The pages that the binary embeds. `make build NPM=` builds without them.
PAGES      := $(DASHBOARD)/dist/index.html
# Vite needs Node.js 20.19 or 22.12, and Debian 12 has 18.
NPM        := $(shell node --version 2>/dev/null | grep -qE '^v(20\.(19|[2-9][0-9])|22\.(1[2-9]|[2-9][0-9])|2[3-9]|[3-9][0-9])\.' && command -v npm)
NEEDS_NODE  = Node.js 20.19, or 22.12 or later, with npm (here: $(or $(shell node --version 2>/dev/null),none))

.PHONY: record-release old-binaries release pages soak simulate sim sim-check fleet bench-go storm help build demo dashboard lint lint-dashboard fmt bench bench-swarm bench-pairs bench-rebuilds bench-memory fuzz fuzz-ci clean cross package vulncheck
help: ## Show this list
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## /{printf "  %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: pages ## Build bin/redflag, static; with the dashboard if Node.js is installed
	@test -e bin/redflag || echo "Building bin/redflag. The first time, this takes several minutes."
	go build $(if $(wildcard bin/redflag),,-v) -ldflags '$(LDFLAGS)' -o bin/redflag ./cmd/redflag

# Behind sudo it installs what make build has left: root may have no Go, and must not own files of the checkout.
.PHONY: install
install: $(if $(and $(SUDO_USER),$(wildcard bin/redflag)),,build) ## Install the binary, its units and its man page (PREFIX=/usr/local DESTDIR=)
	@sh packaging/install.sh '$(PREFIX)' '$(DESTDIR)'

dashboard: $(PAGES) ## Build the dashboard that the binary embeds (needs Node.js 20.19, or 22.12 or later)

ifneq ($(NPM),)
pages: $(PAGES)
else
pages:
	@test -e $(PAGES) || echo "This binary has no dashboard. To add it, install $(NEEDS_NODE), then run: make build"
endif

$(PAGES): $(shell find $(DASHBOARD)/src $(DASHBOARD)/public $(DASHBOARD)/*.* -type f ! -name "*.go") | $(DASHBOARD)/node_modules
	@echo "Building the dashboard."
	@cd $(DASHBOARD) && npm run --silent build -- --logLevel warn

demo: build ## Run a whole mesh on this machine (ARGS="--once --json --chaos")
	@bin/redflag demo $(ARGS)

# docs/testing.md says when to run which tests. ci_test.go checks that these lists leave no package out.
# go test starts packages in the order of its arguments, so those that take longest are first.
#
# UNITS is everything outside e2e.
UNITS := ./agent/install/patches ./packaging ./node ./internal/containers/compose ./agent/execute ./consensus ./p2p ./agent ./trust/attack \
  ./agent/install ./internal/deltas/rebuild ./internal/distro/sources . ./agent/... ./api/... ./bench/... ./cmd/... ./consensus/... ./examples/... \
  ./internal/... ./node/... ./p2p/... ./packaging/... ./payload/... ./policy/... ./publish/... ./ratelimit/... ./regions/... ./stick/... ./trust/...
# make test-full runs FULL and FULL_SLOW. In make test-release, each of FULL_SLOW is a part of its own.
FULL_SLOW := ./e2e/network ./e2e/upgrade ./e2e/scale
FULL := ./e2e/idle ./e2e/release ./e2e/packages ./e2e/images ./e2e/rollouts ./e2e/cluster ./e2e/transfer ./e2e/monitoring \
  ./e2e/install ./e2e/signing ./e2e/cli ./e2e/compat
# The packages outside e2e that start goroutines. RACE has those with the most shared state, which every change must pass.
RACE := ./node ./agent/execute ./consensus ./p2p ./agent ./agent/fetch ./agent/fetch/swarm ./agent/poll ./consensus/state \
  ./node/longpoll ./node/mesh ./node/mirror ./node/polls ./node/swarms ./p2p/contentstore ./p2p/uplink ./ratelimit ./regions/gossip
RACE_REST := ./agent/install/patches ./agent/install ./agent/cluster/identity ./agent/cluster/nodes ./agent/fetch/images ./agent/fetch/link ./agent/fetch/local \
  ./agent/fetch/loopback ./agent/host/contact ./agent/host/process ./agent/host/service ./agent/inventory ./agent/packages/apt \
  ./agent/packages/dnf ./agent/packages/dpkg ./agent/packages/rpm ./agent/packages/transaction ./bench ./bench/pairbench ./bench/swarmsim \
  ./cmd/redflag/internal/approvals ./cmd/redflag/internal/daemon ./cmd/redflag/internal/fleet ./cmd/redflag/internal/login \
  ./cmd/redflag/internal/patches ./internal/base/backoff ./internal/base/telemetry/logstore ./internal/base/telemetry/otlp \
  ./internal/deltas/archives ./internal/net/failover ./internal/net/meter ./internal/net/outbound ./internal/notify \
  ./internal/testing/memnet ./internal/testing/netlab ./node/access ./node/commandarchive ./node/deltas ./node/estimates ./node/events \
  ./node/identity ./node/images ./node/nodes ./node/observed ./node/patching/compliance ./node/patching/patchsets ./node/payloads \
  ./node/sites ./node/snapshots ./node/web ./p2p/infodict ./p2p/plain ./p2p/socket ./p2p/workaround ./packaging/compress ./publish \
  ./regions ./stick ./trust ./trust/pki
# These compute so much that only make test-release runs them with the race detector.
RACE_RELEASE := ./internal/deltas/rebuild ./trust/attack ./policy/drafting

# The packages of .ci/guards, and a pattern of its tests for go test -run or -skip.
GUARDED = $(shell awk '/^\./ && !seen[$$1]++ { print $$1 }' .ci/guards)
GUARDS  = '$(shell awk '/^\./ { gsub("/", "$$/^", $$2); printf "%s^%s$$", or_, $$2; or_ = "|" }' .ci/guards)'

# RUN_TESTS takes variables, flags of go test, packages, and how many packages with real timers run at a time; see
# .ci/go-test. The results of each target stay in .bin/results. The linters include all checks of go vet. The time
# limit only ends a package that hangs. Only make test may reuse a result.
RUN_TESTS = mkdir -p $(GOBIN)/results && REDFLAG_BINARY=$(CURDIR)/bin/redflag $(1) \
  $(GOBIN)/gotestsum --format pkgname --format-hide-empty-pkg --jsonfile $(GOBIN)/results/$@.json $(SUMMARY) --raw-command -- \
  .ci/go-test $(or $(4),1) '$(strip $(3))' $(if $(filter test,$@),,-count=1) -timeout 30m $(2) $(ARGS)
TESTERS  := build $(GOBIN)/gotestsum
RELEASING = $(filter release,$(REDFLAG_TESTS))

.PHONY: test test-units test-race test-race-rest test-guards test-full test-dashboard test-manual test-tutorial test-website test-booted test-booted-upgrade test-platforms test-upgrade test-release platforms other-xz
test: SUMMARY := --hide-summary=skipped
test: $(TESTERS) ## Run the quick tests, and reuse the results of unchanged packages; needs no root (PACKAGES=./api)
	@$(call RUN_TESTS,REDFLAG_TESTS=,-short,$(or $(PACKAGES),./e2e/simulation ./e2e/rollouts $(UNITS)),$$((2 * $(CORES))))
	@echo "Before a change lands, run .ci/run. docs/testing.md says what it adds."

# The part of make test-release that has the long forms of these tests.
test-units: package $(TESTERS)
	@$(call RUN_TESTS,,,$(UNITS))

# The race detector needs a C compiler, and would sleep for a second at the end of each process. The
# tags leave out C libraries that the static binary does not have either.
RUN_RACE = $(call RUN_TESTS,CGO_ENABLED=1 GORACE=atexit_sleep_ms=0,-race -tags=nosqlite$(comma)disable_libutp$(comma)pebblegozstd \
  $(if $(RELEASING),,-short),$(or $(PACKAGES),$(1)),$$((3 * $(CORES) / 2)))
test-race: $(TESTERS) ## Run the quick tests of the most concurrent packages with the race detector (PACKAGES=./api)
	@$(call RUN_RACE,$(RACE))

test-race-rest: $(TESTERS) ## The same for the other packages that start goroutines
	@$(call RUN_RACE,$(RACE_REST) $(if $(RELEASING),$(RACE_RELEASE)))

# Two guards for each core run at a time. With more, installs wait so long for a core that they can time out.
test-guards: dashboard package $(TESTERS) ## Run the tests with real processes that every change must pass: see .ci/guards (root)
	@$(call RUN_TESTS,REDFLAG_DASHBOARD=1,-parallel 2 -run $(GUARDS),$(or $(PACKAGES),$(GUARDED)),$(CORES))

# Most of these tests wait for a slow link or a timer, so a core carries three.
test-full: package $(TESTERS) ## Run the directories of e2e that have no target of their own (root; PACKAGES=./e2e/images)
	@$(call RUN_TESTS,,-parallel 3,$(or $(PACKAGES),$(if $(RELEASING),,$(FULL_SLOW)) $(FULL)),$(CORES))

test-e2e-patching: ## Scan and patch machines with the real apt, dnf and zypper (root)
test-e2e-%: package $(TESTERS)
	@$(call RUN_TESTS,,,./e2e/$*)

# The simulation uses one core, on which these tests together take over half an hour. So each is a part of its own in make test-release.
MONTHS := TestFiveMonthsOfAPolicy TestLongScenarios TestThreeYears
# So are these, whose fleet has 1,000 machines there.
LARGE := TestLargeFleetIsPatchedInOneWindow TestCrashesDelayOnlyTheirOwnSites
test-e2e-simulation: $(TESTERS)
	@$(call RUN_TESTS,,-skip '$(subst $() ,|,$(strip $(MONTHS) $(if $(RELEASING),$(LARGE))))',./e2e/simulation)

simulate-%: $(TESTERS)
	@$(call RUN_TESTS,,-run '^$*$$',./e2e/simulation)

$(GOBIN)/provider: $(wildcard e2e/provider/*.*)
	go build -C e2e/provider -o $@ .

e2e/provider/npm/node_modules: e2e/provider/npm/package-lock.json
	cd $(@D) && npm ci --ignore-scripts --no-audit --no-fund --loglevel=error

test-dashboard: dashboard $(GOBIN)/provider e2e/provider/npm/node_modules $(TESTERS) ## Test the dashboard with chromium and a real cluster (PICTURES=1 saves pictures of all pages, and the manual's)
	@$(call RUN_TESTS,REDFLAG_DASHBOARD=$(if $(PICTURES),pictures,1),,./e2e/dashboard)

test-manual: package $(GOBIN)/provider $(TESTERS) ## Type the manual on machines with the package (root)
	@$(call RUN_TESTS,REDFLAG_MANUAL=1,-timeout 45m -parallel $$((5 * $(CORES) / 2)),./e2e/manual)

test-tutorial: package $(TESTERS) ## Type only the tutorial (root)
	@$(call RUN_TESTS,REDFLAG_MANUAL=1,-run '^TestManual$$/^tutorial$$',./e2e/manual)

LAST_RELEASE := $(shell cat e2e/compat/last-release.txt)
test-website: $(TESTERS) ## Release the last version and HEAD with a throw-away key, and install both from a web server (root)
	packaging/trial.sh $(LAST_RELEASE) bin/website
	@$(call RUN_TESTS,REDFLAG_WEBSITE=$(CURDIR)/bin/website,-run '^TestWebsite',./e2e/manual ./e2e/release)

BOOTED ?= /var/cache/redflag-tests/booted
test-booted: package ## Patch virtual machines, with reboots and power cuts (root; run .ci/install booted first)
	e2e/qemutest/image.sh $(BOOTED)
	e2e/qemutest/dracut.sh $(BOOTED)-dracut
	REDFLAG_BOOTED=$(abspath $(BOOTED)) go test -vet=off -count=1 -v -timeout 3h ./e2e/manual -run '^TestBooted$$' $(ARGS)

test-booted-upgrade: package ## Upgrade a virtual machine from Debian 12 to 13 (root; run .ci/install booted first)
	e2e/qemutest/bookworm.sh $(BOOTED)-bookworm
	REDFLAG_BOOTED=$(abspath $(BOOTED)-bookworm) go test -vet=off -count=1 -v -timeout 1h ./e2e/manual -run '^TestReleaseUpgradeOfABootedMachine$$' $(ARGS)

# Tests replace the version in the file, instead of linking a second binary.
platforms: ## Build the binaries for Windows and armv7 that test-platforms runs
	GOOS=windows GOARCH=amd64 go build -ldflags '-s -w -X main.version=1.0.0-platforms' -o bin/platforms/redflag.exe ./cmd/redflag
	GOOS=linux GOARCH=arm GOARM=7 go build -ldflags '$(LDFLAGS)' -o bin/platforms/redflag-arm ./cmd/redflag
	GOOS=linux GOARCH=arm GOARM=7 go test -vet=off -c -o bin/platforms/delta-arm.test ./payload/delta

test-platforms: platforms $(TESTERS) ## Test with Wine, qemu, RAUC, SWUpdate and OpenRC (root; run .ci/debian13 first)
	@$(call RUN_TESTS,REDFLAG_PLATFORMS=$(CURDIR)/bin/platforms,,./e2e/platforms)

other-xz: $(addprefix bin/xz/,5.2 5.6 5.8) ## Install the versions of xz that deltas are tested with (needs micromamba)

bin/xz/%:
	micromamba create --yes --quiet --prefix $(CURDIR)/$@ --channel conda-forge xz=$*

# The parts test what the Go of releases builds. One package at a time, because the long forms also require rates.
PARTS := test test-units test-race test-race-rest test-full $(FULL_SLOW:./e2e/%=test-e2e-%) test-e2e-simulation test-e2e-patching \
  test-dashboard test-platforms test-manual test-website soak simulate $(MONTHS:%=simulate-%) $(LARGE:%=simulate-%) test-booted test-booted-upgrade vulncheck
test-release: export REDFLAG_TESTS := release
test-release: old-binaries other-xz bin/releases/packages-b90709c bin/releases/packages-df8abc3d ## Run the long forms of all tests, as a release requires (root; run .ci/run all first; PARTS=test-full)
	.ci/root trixie && .ci/root testing
	@set -e; for part in $(PARTS); do \
	  GOTOOLCHAIN=$(RELEASE_GO) $(MAKE) $$part ARGS="$$(test $${part%-upgrade} = test-booted || echo '-p 1 -count=1 -timeout 45m') $$ARGS"; done

lint-dashboard: $(DASHBOARD)/node_modules ## Type-check and lint the dashboard
	cd $(DASHBOARD) && npm run --silent lint

# Each checkout has a cache of its own: the linters remember absolute paths, and in a deleted
# checkout they do not find the comments that excuse a line.
lint: $(GOBIN)/golangci-lint $(GOBIN)/actionlint ## Run the linters, and check the format and the GitHub workflow
	$(GOBIN)/actionlint .github/workflows/*.yml
	GOLANGCI_LINT_CACHE=$(GOBIN)/linters.cache $(GOBIN)/golangci-lint run ./...
	cd e2e/provider && GOLANGCI_LINT_CACHE=$(GOBIN)/linters.cache $(GOBIN)/golangci-lint run

# Without the database or the tools the check cannot run, which fails only a release. It must not take longer than the
# tests, so it reads the symbols of a binary. That is built as packaging/release.sh builds it, but is not stripped.
vulncheck: export GOTOOLCHAIN := $(RELEASE_GO)
vulncheck: ## Look for known vulnerabilities in what a release uses (VULNDB=DIR uses a copy of the database)
	@missing() { echo "vulncheck could not run: $$1"; test "$$REDFLAG_TESTS" != release; exit; }; \
	test -z '$(VULNDB)' || ls '$(VULNDB)'/GO-*.json >/dev/null 2>&1 || missing "$(VULNDB) has no GO-*.json: name the directory data/osv"; \
	test -n '$(VULNDB)' || timeout 10 bash -c 'exec 3<>/dev/tcp/vuln.go.dev/443' 2>/dev/null || missing "vuln.go.dev cannot be reached"; \
	GOBIN=$(GOBIN) timeout 600 go install golang.org/x/vuln/cmd/govulncheck@$(VULNCHECK) || missing "$(RELEASE_GO) or govulncheck cannot be installed"; \
	dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; \
	go build -buildvcs=false -o "$$dir" ./cmd/redflag ./packaging/vulncheck || exit; \
	timeout 120 $(GOBIN)/govulncheck $(if $(VULNDB),-db 'file://$(abspath $(VULNDB))') -format json -mode binary "$$dir/redflag" >"$$dir/report" || \
	  missing "govulncheck has ended with $$?"; \
	"$$dir/vulncheck" packaging/vulnerabilities.json <"$$dir/report"

fmt: $(GOBIN)/golangci-lint ## Format every file
	$(GOBIN)/golangci-lint fmt ./...

# The tests that compare these pages with the code write them instead. See internal/testing/referencetest.
.PHONY: reference
reference: ## Write docs/reference from the code: commands, settings, metrics and events
	REDFLAG_REFERENCE=write go test -vet=off -count=1 ./cmd/redflag ./api ./node ./node/events -run 'Documented$$|^TestMetrics$$/^documented$$'

bench: ## Run every benchmark on a clean commit and write docs/benchmarks.md (root; three hours; ARGS="-only polls,fleet")
	go run ./bench $(ARGS)

# The tag benchmark gives the replicated state the lock that it has in the product: see consensus/state/store_lock.go.
bench-go: ## Run the benchmarks of the Go packages; compare ratios within one run
	go test -tags benchmark -run '^$$' -bench . -benchmem ./...

bench-swarm: ## Compare the swarm with the physical limit (root; ARGS="-sites 3x4" or ARGS="-agents 16,32 -links mixed -copies 0")
	@go build -o bin/swarmbench ./bench/swarmbench && bin/swarmbench $(ARGS)

sim: ## Simulate a swarm that is too large for one machine (ARGS="-agents 10000,100000 -links wide -churn 0.1")
	@go build -o bin/swarmsim ./bench/swarmsim && bin/swarmsim $(ARGS)

sim-check: ## Compare the simulation with real swarms of 16 and 32 agents (root)
	@rows=$$(mktemp) && trap 'rm -f "$$rows"' EXIT && go build -o bin/swarmsim ./bench/swarmsim && \
	REDFLAG_BENCH_ROWS=$$rows $(MAKE) -s bench-swarm ARGS="-agents 16,32 -mib 64 -links even,mixed -rate 8mbit -runs 1 -http=false" && bin/swarmsim -rate 8mbit -against "$$rows"

# Results are kept for each build, so the commit stays out of it.
bench-pairs: bin/releases/redflag-b90709c bin/releases/redflag-df8abc3d ## Compare deltas of real updates with those of 1.0.0 and of other tools (ARGS="-only libcrypto,server")
	@go build -buildvcs=false -o bin/pairbench ./bench/pairbench && bin/pairbench $(ARGS)

bench-rebuilds: bin/releases/pairbench-f9356806 ## Compare the time and memory of rebuilds with those of 1.1.0; needs root
	@go build -buildvcs=false -o bin/pairbench ./bench/pairbench && bin/pairbench -rebuilds $(CURDIR)/$< $(ARGS)

bench-memory: build ## Measure the peak memory of an agent and a node with a payload of 1 GiB
	@REDFLAG_BINARY=$(CURDIR)/bin/redflag REDFLAG_TESTS=release go test -count=1 ./e2e/scale -run TestPayloadMemory -v | grep -E '^(payload|---|FAIL|ok)'

storm: build ## Test that no log line is lost: 200 agents, 200,000 lines, a killed node
	REDFLAG_TESTS=release REDFLAG_BINARY=$(CURDIR)/bin/redflag go test -count=1 -v -timeout 5m ./e2e/monitoring -run '^TestLogStorm$$'

soak: build ## Test a cluster under load and faults (root; DURATION=10m SEED=7)
	REDFLAG_TEST_SOAK=$(or $(DURATION),10m) REDFLAG_TEST_SOAK_SEED=$(SEED) REDFLAG_BINARY=$(CURDIR)/bin/redflag go test -vet=off -count=1 -v -timeout 0 ./e2e/soak

simulate: ## Check the rules of rollouts in scenarios that new seeds draw (DURATION=10m SEED=7)
	go test -vet=off -count=1 -v -timeout 0 ./e2e/simulation -run '^TestNewSeeds$$' -duration $(or $(DURATION),10m) -seed $(or $(SEED),0)

bench-consensus: ## Compare the queue with plain Raft, and measure a rollout to 100,000 agents
	go test -tags benchmark -run '^$$' -bench '^BenchmarkConsensus$$' -benchtime 1x -timeout 20m ./consensus

fleet: build ## Run light agents against one node on this machine (AGENTS=100000)
	REDFLAG_FLEET=$${REDFLAG_FLEET:-$(or $(AGENTS),100000)} REDFLAG_BINARY=$${REDFLAG_BINARY:-$(CURDIR)/bin/redflag} go test -vet=off -count=1 -v -timeout 30m ./e2e/scale -run '^Test(Fleet|PollCost|Herds|SnapshotCrossesThinLink)$$'

fuzz: ## Run each fuzz target for FUZZTIME (default 10s)
	@set -e; for pkg in $$(go list ./...); do \
	  for f in $$(go test -list '^Fuzz' $$pkg 2>/dev/null | grep '^Fuzz' || true); do \
	    echo "$$pkg $$f"; go test -run '^$$' -fuzz "^$$f$$" -fuzztime $${FUZZTIME:-10s} -fuzzminimizetime 20x $$pkg; \
	  done; done

# All decoders of untrusted bytes: from callers without a certificate to nodes, and from
# nodes to agents. Each runs a number of inputs, which takes seconds. With a time limit
# instead, slow machines fail with "context deadline exceeded" (golang/go#75804, until
# Go 1.27).
FUZZ_CI := internal/distro/sources/repomd:FuzzParseIndex:30000 internal/distro/sources/repomd:FuzzPackages:20000 internal/distro/sources:FuzzRelease:30000 internal/distro/sources:FuzzPackages:50000 api:FuzzPatchSet:30000 api:FuzzStrangersBody:30000 api:FuzzContent:30000 api:FuzzImageObject:30000 api:FuzzCorrelation:30000 \
  api:FuzzSignatureOf:30000 internal/containers/registry:FuzzManifest:20000 api:FuzzOperatorKey:30000 api:FuzzValues:20000 \
  api:FuzzPackageReport:20000 internal/distro/sources/repomd:FuzzAdvisories:20000 internal/distro/sources/changelog:FuzzDeb:10000 internal/distro/sources/changelog:FuzzRPM:20000 \
  trust/pki:FuzzParseRegistrationToken:30000 trust/pki:FuzzSign:30000 \
  trust/pki:FuzzParseIdentity:30000 trust/pki:FuzzVerifyCommand:30000 internal/notify:FuzzMail:5000 \
  node/access:FuzzAuditedAddress:2000 internal/base/secreturl:FuzzRedact:5000 internal/base/configfile:FuzzParse:5000 \
  agent/host/boot:FuzzLoaderSettings:2000 agent/packages/dnf:FuzzMainConfig:5000 agent/fetch/swarm:FuzzDiscovery:30000 p2p/plan:FuzzNews:20000 p2p/workaround:FuzzSafeToDecode:10000 p2p/plain:FuzzParseAnnounce:30000 p2p/plain:FuzzReadMessage:30000 p2p/socket:FuzzTLSRecords:30000 \
  agent/host/boot:FuzzMenu:5000 agent/host/boot:FuzzInitramfs:2000 internal/distro/sources/debrelease:FuzzRewrite:2000 agent/install/slots:FuzzOutput:20000 node/snapshots:FuzzExtract:1000 internal/wire/rootoffer:FuzzFind:2000 internal/wire/shortpoll:FuzzForms:20000 \
  payload/internal/compact:FuzzDecode:2000 payload/internal/compact:FuzzChanges:1000 \
  internal/deltas/chunkdiff:FuzzDelta:2000 internal/deltas/gziptokens:FuzzConvert:20000 internal/deltas/rebuild:FuzzApply:2000 internal/deltas/rebuild:FuzzMake:500 internal/deltas/rebuild:FuzzCheck:2000 internal/deltas/rebuild:FuzzKernel:2000 internal/deltas/pkgbase:FuzzUnpack:2000 internal/deltas/archives:FuzzListing:2000 \
  cmd/redflag/internal/patches:FuzzPolicy:1000 agent/packages/apt:FuzzWithoutInsecure:5000 agent/packages/rpm:FuzzFaults:1000 trust/signing:FuzzParseCommand:5000 \
  internal/oidc/idtoken:FuzzToken:20000 publish:FuzzBundle:40000 trust:FuzzCheckRootUpdate:7000 trust:FuzzCheckTargets:7000 trust:FuzzTarget:1500

# Only the package with the decoder is compiled for the fuzzer, which looks for new paths in it.
# `make fuzz` includes all dependencies, and compiles them for minutes.
fuzz-ci: ## Fuzz all decoders of untrusted bytes, one for each core
	@set -e; out=$$(mktemp -d); trap 'rm -rf "$$out"' EXIT; cache=$$(go env GOCACHE)/fuzz; \
	for pkg in $(sort $(foreach f,$(FUZZ_CI),$(firstword $(subst :, ,$(f))))); do \
	  GOGC=400 go test -c -vet=off -ldflags '-s -w' -gcflags=-d=libfuzzer -o "$$out/$$(echo $$pkg | tr / -)" ./$$pkg; done; \
	printf '%s\n' $(subst :, ,$(FUZZ_CI)) | xargs -P $(CORES) -n 3 sh -c 'set -e; pkg=$$0; name=$$1; cd $$pkg; \
	  log='"$$out"'/$$name.log; if '"$$out"'/$$(echo $$pkg | tr / -) -test.run "^$$" -test.fuzz "^$$name$$" \
	    -test.fuzztime "$$2"x -test.fuzzminimizetime 20x -test.parallel 1 -test.fuzzcachedir '"$$cache"'/redflag/$$pkg >$$log 2>&1; \
	  then echo "$$pkg $$name: $$(grep -o "execs: [0-9]*" $$log | tail -1)"; else cat $$log; exit 255; fi'

package: pages $(GOBIN)/nfpm ## Build what a release has for this machine's architecture, in dist/
	NFPM=$(GOBIN)/nfpm packaging/release.sh "$$(echo '$(VERSION)' | sed -E 's/^v//; /^[0-9]+\.[0-9]+/!s/^/0.0.0+/')" linux/$$(go env GOARCH)

# Without KEY and URL nothing is signed, and VERSION may be any three numbers.
SIGNED = $(KEY)$(URL)
release: export GOTOOLCHAIN := $(RELEASE_GO)
release: ## Build a release in dist/; with KEY=… URL=…, sign it and add its repositories (see docs/releasing.md)
	@$(if $(SIGNED),packaging/sign.sh '$(KEY)' '$(URL)')
	@for program in $(if $(SIGNED),podman) $(if $(filter windows/%,$(PLATFORMS)),wixl); do \
	  command -v $$program >/dev/null || { echo "A release needs $$program. On Debian, run: apt install $$program"; exit 2; }; done
	@test -z "$$(git status --porcelain)" || { echo "A release is built from a commit: commit or stash your changes first."; exit 1; }
	@echo '$(VERSION)' | grep -qxE '[0-9]+\.[0-9]+\.[0-9]+' $(if $(SIGNED),&& test '$(VERSION)' = "$$(sh packaging/version.sh --release)") || \
	  { echo "This commit is no release $(VERSION). Write the number of the release into the file VERSION and into the first heading of CHANGELOG.md, and commit."; exit 2; }
	$(MAKE) $(PAGES) $(GOBIN)/nfpm
	NFPM=$(GOBIN)/nfpm RELEASE_KEY='$(KEY)' packaging/release.sh $(VERSION) $(PLATFORMS)
	@if command -v podman >/dev/null; then packaging/image.sh dist; else echo "There are no images: they need podman."; fi
	@$(if $(SIGNED),packaging/sign.sh '$(KEY)' '$(URL)' dist,echo "Nothing is signed$(comma) and there are no repositories: these need KEY= and URL=.")

# Directories of released versions have the name of their commit or tag. in-source starts a recipe in a
# temporary copy of such a version's source.
in-source = set -e; commit=$$(git rev-parse --verify -q "v$(1)^{commit}" || git rev-parse --verify -q "$(1)^{commit}") || \
  { echo "There is neither a tag v$(1) nor a commit $(1)."; exit 2; }; \
  src=$$(mktemp -d); trap 'rm -rf "$$src"' EXIT; git archive "$$commit" | tar -x -C "$$src"; cd "$$src"

# The tests that compare the product with released versions record it instead. Those that read the
# source run in the version's own; the checkout's recorder only drives the version's binary.
RECORDING = $(CURDIR)/e2e/compat/versions/$(VERSION)
record-release: ## Record what a version offers and stores, for later ones to keep (VERSION=1.2.3, or a commit)
	@test '$(origin VERSION)' != file && echo '$(VERSION)' | grep -qE '^([0-9]+\.[0-9]+\.[0-9]+|[0-9a-f]{7,40})$$' || \
	  { echo "Name the version or its commit: make record-release VERSION=1.2.3"; exit 2; }
	$(MAKE) bin/releases/redflag-$(VERSION)
	test -d $(RECORDING) || { mkdir $(RECORDING) && echo $(VERSION) >e2e/compat/last-release.txt; }
	@grep -qxF $(VERSION) e2e/compat/last-release.txt || exit 0; $(call in-source,$(VERSION)); REDFLAG_RECORD=$(RECORDING) \
	  go test -vet=off -count=1 ./cmd/redflag ./node ./e2e/compat -run '^(TestReleasedCommandLine|TestReleasedAPI|TestExportedIdentifiers)$$'
	REDFLAG_RECORD=$(RECORDING) REDFLAG_BINARY=$(CURDIR)/bin/releases/redflag-$(VERSION) \
	  go test -vet=off -count=1 ./e2e/upgrade -run '^TestRecordRelease$$' $(ARGS)
	REDFLAG_RECORD=$(RECORDING) go test -vet=off -count=1 ./e2e/compat -run '^TestReleasedRows$$/^$(VERSION)$$'

bin/releases/redflag-%:
	@$(call in-source,$*); go build -ldflags '-s -w -X main.version=$*' -o $(CURDIR)/$@ ./cmd/redflag

bin/releases/pairbench-%:
	@$(call in-source,$*); go build -o $(CURDIR)/$@ ./bench/pairbench

# The packages of a released version, as its own Makefile builds them, without the dashboard.
bin/releases/packages-%: | $(GOBIN)/nfpm
	@mkdir -p $(@D); $(call in-source,$*); SOURCE_DATE_EPOCH=$$(git -C $(CURDIR) log -1 --format=%ct "$$commit") \
	  make package VERSION=$$(cat VERSION 2>/dev/null || echo $*) NPM= GOBIN=$(GOBIN); mv dist $(CURDIR)/$@

old-binaries: $(patsubst e2e/compat/versions/%,bin/releases/redflag-%,$(wildcard e2e/compat/versions/*)) ## Build the binaries of all released versions from their commits

test-upgrade: old-binaries $(TESTERS) ## Upgrade a cluster of the last release node by node, and update the agents of all releases
	@$(call RUN_TESTS,REDFLAG_TESTS=release,-run '^(TestUpgradeNodeByNode|Test.*UpdateThemselves|TestAgentRollsBackWhatAReleasedOneInstalled|TestUpgradedAgentContinuesItsDownload|TestSiteWithBothVersionsPaysOneCopy)$$',./e2e/upgrade ./e2e/network,$(CORES))

.PHONY: module-path
module-path: ## Give the Go module the path under which it is published (MODULE=example.org/owner/redflag)
	@packaging/module-path.sh '$(MODULE)'

cross: ## Check that the binary compiles for the other platforms of agents, and the tests for macOS
	go run ./packaging/cross windows/amd64 darwin/arm64 linux/arm linux/arm64 linux/riscv64

clean: ## Remove all build results
	rm -rf bin dist .bin $(DASHBOARD)/dist/* $(DASHBOARD)/node_modules

$(DASHBOARD)/node_modules: $(DASHBOARD)/package-lock.json
	@test -n "$(NPM)" || { echo "The dashboard needs $(NEEDS_NODE)."; exit 1; }
	@echo "Installing the tools that build the dashboard, which takes about a minute."
	@cd $(DASHBOARD) && npm ci --no-audit --no-fund --loglevel=error || \
	  { echo "npm cannot install the tools of the dashboard. To build without it, run: make build NPM="; exit 1; }
	@touch $@

.PHONY: tools
tools: $(addprefix $(GOBIN)/,gotestsum golangci-lint actionlint nfpm provider) e2e/provider/npm/node_modules

# Building the linters takes longer than running them, so a build from conda-forge is preferred.
$(GOBIN)/golangci-lint:
	@micromamba create --yes --quiet --prefix $(GOBIN)/linters --channel conda-forge golangci-lint=$(LINT:v%=%) >/dev/null 2>&1 && \
	  ln -s linters/bin/golangci-lint $@ || GOBIN=$(GOBIN) go install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(LINT)

$(GOBIN)/actionlint:
	@micromamba create --yes --quiet --prefix $@.env --channel conda-forge actionlint=$(ACTIONLINT:v%=%) >/dev/null 2>&1 && \
	  ln -s actionlint.env/bin/actionlint $@ || GOBIN=$(GOBIN) go install github.com/rhysd/actionlint/cmd/actionlint@$(ACTIONLINT)

$(GOBIN)/gotestsum:
	GOBIN=$(GOBIN) go install gotest.tools/gotestsum@$(GOTESTSUM)

$(GOBIN)/nfpm:
	GOBIN=$(GOBIN) go install github.com/goreleaser/nfpm/v2/cmd/nfpm@$(NFPM)
