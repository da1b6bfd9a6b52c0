# The tests, for the Makefile at the top. docs/design/testing.md describes them.

# How many tests, which mostly wait, run at the same time; parts of the names of the tests to run.
TEST_JOBS ?= $(shell echo $$(($(JOBS) + 4)))
TESTS     ?=
# Seconds that each target is fuzzed by `make fuzz`, and the length of `make soak`.
FUZZ_SECONDS ?= 60
SOAK_MINUTES ?= 30
# Where each test adds its result.
RESULTS ?= $(BUILD)/test-results.tsv

# ---- building them -----------------------------------------------------------------------------
.PHONY: tests

# A unit test spends its time in the product, so optimizing the test itself only slows the build.
$(call obj,$(UNIT_SRC)): private TEST_CFLAGS = -O0

# There are 200 programs to link, which gold does faster. Debian 12's mold is faster still, but for
# some sizes of code it puts RELRO in an unmapped page, and the program doesn't load.
$(UNIT_BIN) $(SIM_BIN) $(FUZZ_BIN) $(TOOL_BIN): private LINKER = $(FAST_LINKER)
FAST_LINKER := $(shell command -v ld.gold >/dev/null && echo -fuse-ld=gold)

# The many programs with a planted fault are built only where they run.
tests: $(UNIT_BIN) $(filter-out %_plants,$(SIM_BIN)) $(FUZZ_BIN) $(TOOL_BIN) ## build the test programs

FS_UNIT_BIN := $(filter $(foreach dir,$(FS_DIRS),$(OUT)/tests/unit/$(dir)/%),$(UNIT_BIN))
$(filter-out $(FS_UNIT_BIN),$(UNIT_BIN)) $(OUT)/tests/sim/sim_failover: $(APP_TESTLIB) $(APP_LIB)
$(UNIT_BIN) $(SIM_BIN) $(TOOL_BIN): $(OUT)/%: $(OUT)/obj/%.o $(FS_TESTLIB) $(FS_LIB)
	@mkdir -p $(@D)
	$(call say,LINK,$@)
	$(Q)$(LINK) $(WRAPS) -o $@ $(LINKED) $(TEST_LIBS)

$(filter-out %/sim_cluster,$(SIM_BIN)): $(call obj,$(SIMLIB_SRC))
$(OUT)/tests/unit/base/test_blocking: private WRAPS = \
    -Wl,--wrap=clock_gettime,--wrap=nanosleep,--wrap=preadv2
$(OUT)/tests/unit/objstore/test_bucket_dialects: private WRAPS = \
    -Wl,--wrap=clock_gettime,--wrap=pfs_http_exchange
$(OUT)/tests/unit/fs/serve/test_pageserver_client: private WRAPS = -Wl,--wrap=connect
$(OUT)/tests/unit/pg/sandbox/test_pg_sandbox: private WRAPS = -Wl,--wrap=pfs_pg_open_cwd
wraps_in = $(shell sed -n 's/^WRAP.[^,]*, \(\w*\),.*/-Wl,--wrap=\1/p' $(1))
$(addprefix $(OUT)/tests/unit/apps/follow/,test_follow_source test_follow_stall): private WRAPS = \
    $(call wraps_in,tests/lib/pg/sql_mock.c tests/unit/apps/follow/$(@F).c)
$(OUT)/tests/unit/pg/logical/test_subscriber_%: private WRAPS = \
    $(call wraps_in,tests/lib/pg/sql_mock.c tests/lib/pg/subscriber_fixture.c)
$(OUT)/tests/unit/fs/repair/test_repair: private WRAPS = -Wl,--wrap=clock_gettime
$(OUT)/tests/unit/fs/store/test_reserve: private WRAPS = -Wl,--wrap=pfs_reserve_merge_ends
$(filter $(addprefix %/test_,catalog_crash store_gc_rewrite disk_acceptor),$(UNIT_BIN)): \
    $(call obj,$(filter tests/sim/simdisk%,$(SIMLIB_SRC)))

# A simulation again for each fault that it must find: one source is another. Those of takeovers,
# fail-overs and clusters for those named so, and that of the consensus for the others.
SIM_PLANTS := $(shell awk '/^[a-z]/ { print $$1 }' tests/sim/plants)
PLANT_BIN := $(SIM_PLANTS:%=$(OUT)/tests/sim/plants/%)
TAKEOVERS := $(filter $(OUT)/tests/sim/plants/takeover-%,$(PLANT_BIN))
FAILOVERS := $(filter $(OUT)/tests/sim/plants/failover-%,$(PLANT_BIN))
CLUSTERS  := $(filter $(OUT)/tests/sim/plants/cluster-%,$(PLANT_BIN))

$(OUT)/tests/sim/sim_consensus_plants: $(PLANT_BIN) | $(OUT)/tests/sim/sim_consensus
$(TAKEOVERS): $(call obj,tests/sim/sim_takeover.c)
$(FAILOVERS): $(call obj,tests/sim/sim_failover.c) $(APP_LIB)
$(filter-out $(TAKEOVERS) $(FAILOVERS) $(CLUSTERS),$(PLANT_BIN)): $(call obj,tests/sim/sim_consensus.c)
$(filter-out $(CLUSTERS),$(PLANT_BIN)): $(call obj,$(SIMLIB_SRC))
$(PLANT_BIN): $(FS_TESTLIB) $(FS_LIB) tests/sim/plants tests/sim/plant.sh
	@mkdir -p $(@D)
	$(call say,PLANT,$(@F))
	$(Q)tests/sim/plant.sh $(@F) > $@.c
	$(Q)$(CC) $(ALL_CFLAGS) -c -o $@.o $@.c
	$(Q)$(LINK) $(WRAPS) -o $@ $@.o $(LINKED) $(TEST_LIBS)

# In sim_cluster, the product calls a simulated operating system (tests/sim/cluster_os.h).
$(OUT)/tests/sim/sim_cluster $(CLUSTERS): $(call obj,tests/sim/sim_cluster.c $(CLUSTER_SRC))
$(OUT)/tests/sim/sim_cluster $(CLUSTERS): private WRAPS = -Wl,--export-dynamic-symbol='pfs_*' \
    $(call wraps_in,$(CLUSTER_SRC))

$(FUZZ_BIN): $(OUT)/%: $(OUT)/obj/%.o $(if $(FUZZING),,$(OUT)/obj/tests/fuzz/driver.o) \
    $(call obj,tests/lib/memio.c) $(APP_LIB) $(FS_LIB)
	@mkdir -p $(@D)
	$(call say,LINK,$@)
	$(Q)$(if $(FUZZING),$(CC) $(CFLAGS) -pthread $(SAN_LINK),$(LINK)) -o $@ $(LINKED)

# ---- tiers -------------------------------------------------------------------------------------
.PHONY: unit check-fs sim fuzz-replay sh sh-programs check check-full check-integration run-tiers coverage coverage-run

# $(call named,NAMES,PROGRAMS): those of the programs that have these names, each of which must exist.
named = $(foreach name,$(1),$(or $(filter %/$(name),$(2)),$(error no test program is named $(name))))
# $(call marked,MARK[,FILES]): the shell tests that have the line `# MARK`, a regular expression.
ALL_SH   := $(sort $(wildcard tests/sh/*/*/*.t))
ALL_SOAK := $(sort $(wildcard tests/soak/*.t))
marked = $(shell grep -lxE '\# $(1)' $(or $(2),$(SH_TESTS)))

# Some that take long begin first, so that no core is idle at the end.
LONG_UNITS := $(call named,test_store_served test_remote_torture test_store_compact,$(UNIT_BIN))
LONG_TESTS := $(call marked,long: yes,$(ALL_SH) $(ALL_SOAK)) $(call named,sim_cluster,$(SIM_BIN))
long_first = $(filter $(LONG_TESTS),$(1)) $(filter-out $(LONG_TESTS),$(1))
SH_TESTS   := $(call long_first,$(ALL_SH))
# These run no program that is shipped: a model, and programs with planted faults.
MODEL_TESTS   := $(call named,sim_consensus_plants,$(SIM_BIN)) $(call marked,tier: models)
TEST_PROGRAMS := $(LONG_UNITS) $(filter-out $(MODEL_TESTS) $(LONG_UNITS),$(SIM_BIN) $(UNIT_BIN)) $(FUZZ_BIN)

# Test programs come last: they are short. In the full tier, simulations run more seeds.
quick_tests       = $(call marked,tier: quick) $(TEST_PROGRAMS)
full_tests        = $(call marked,tier: full) $(filter $(SIM_BIN) $(call named,test_lost_pages,$(UNIT_BIN)),$(TEST_PROGRAMS))
integration_tests = $(call marked,tier: integration)

# Those of $(1) that have one of the words of $(TESTS) in their names.
is_chosen = $(strip $(foreach part,$(TESTS),$(findstring $(part),$(1))))
chosen = $(strip $(if $(TESTS),$(foreach t,$(1),$(if $(call is_chosen,$(t)),$(t))),$(1)))
# Likewise, but each of the words must choose a test.
all_chosen = $(foreach part,$(TESTS),$(if $(findstring $(part),$(1)),,$(error \
    no test of this target has $(part) in its name)))$(call chosen,$(1))
TEST_ENV = PAGEFS_BIN='$(abspath $(BIN))' PAGEFS_TEST_TOOLS='$(abspath $(OUT)/tests/tools)' \
    SAN='$(SAN)' TEST_LOGS='$(OUT)/logs' TEST_RESULTS='$(RESULTS)' \
    TEST_JOBS=$(TEST_JOBS) TEST_GOAL='$(or $(GOAL),$(MAKECMDGOALS))'
run_tests = $(Q)$(TEST_ENV) tests/run $(call chosen,$(1))

unit: $(call chosen,$(UNIT_BIN)) ## unit tests
	$(call run_tests,$(UNIT_BIN))

check-fs: $(FS_PROGRAMS:%=$(BIN)/%) $(call chosen,$(FS_UNIT_BIN)) ## build and unit-test fs/ and all below it; needs no libpq
	$(call run_tests,$(FS_UNIT_BIN))

sim: $(call chosen,$(SIM_BIN)) ## simulations with seeds (SEED=n replays one; TIER=full runs more)
	$(call run_tests,$(SIM_BIN))

fuzz-replay: $(call chosen,$(FUZZ_BIN)) ## the fuzz targets on their stored inputs
	$(call run_tests,$(FUZZ_BIN))

sh-programs: all $(TOOL_BIN)
sh: sh-programs ## shell tests: real mounts, real Postgres (as root)
	$(call run_tests,$(SH_TESTS))

# $(call tier,PACKAGES,TIERS): root installs the packages first; for others, tests say what they lack.
define tier
@test "$$(id -u)" != 0 || tools/install-packages.sh $(1)
$(if $(filter-out quick,$(2)),@tests/fetch-programs.sh $(BUILD))
+@$(MAKE) --no-print-directory run-tiers TIERS='$(2)' GOAL=$@
endef

check: ## unit tests, simulations, and one real run of each part of the product
	$(call tier,$(QUICK_PACKAGES),quick)

check-full: ## all tests that need no foreign server (TIERS=full leaves out those of `make check`)
	$(call tier,$(FULL_PACKAGES),$(or $(TIERS),quick full))

check-integration: ## with Ceph, Azurite, Patroni, Prometheus, a browser, JDBC, and hosts with systemd
	@test "$$(id -u)" != 0 || tests/fetch-azurite.sh >/dev/null
	$(call tier,$(INTEGRATION_PACKAGES),integration)

TIER_TESTS := $(filter $(foreach tier,$(TIERS),$($(tier)_tests)),$(SH_TESTS) $(TEST_PROGRAMS))
run-tiers: export TIER = $(if $(filter full,$(TIERS)),full,quick)
run-tiers: all $(filter-out %.t,$(call chosen,$(TIER_TESTS))) $(TOOL_BIN)
	$(call run_tests,$(TIER_TESTS))

coverage: ## lines and branches of each folder that `make check` runs (TIERS='quick full': more)
	@test ! -d $(BUILD) || find $(BUILD) -name '*.gcda' -delete
	@$(MAKE) --no-print-directory coverage-run TIERS='$(or $(TIERS),quick)' GOAL=$@ CC=gcc \
	    COVERAGE='--coverage -fprofile-update=atomic' CFLAGS='-Og -g1'

coverage-run: run-tiers
	@tests/coverage.py $(OUT)/obj

# ---- other ways to run them --------------------------------------------------------------------
.PHONY: check-models check-plants check-uring check-s3-full check-postgres check-kubernetes postgres-samples \
    check-postgres-short check-old-libraries check-debian check-platforms check-san check-san-run

check-models: $(MODEL_TESTS) ## Spin's search of the consensus; simulations must find planted faults
	$(call run_tests,$(MODEL_TESTS))

check-plants: ## each fault of tests/plants must fail its test (as root; PLANTS=words chooses some)
	$(Q)$(TEST_ENV) OUT='$(OUT)' python3 -B tests/plants/check.py $(PLANTS)

URING_TESTS = $(call marked,uring: yes)
check-uring: sh-programs ## some shell tests by FUSE over io_uring, which it switches on meanwhile
	$(Q)tests/with-uring env $(TEST_ENV) tests/run $(URING_TESTS)

check-s3-full: all $(TOOL_BIN) ## the tests of object storage on a cluster: 3 disks, 2 gateways
	$(Q)PAGEFS_TEST_S3_FULL=yes $(TEST_ENV) tests/run \
	    $(call chosen,$(shell grep -l 'radosgw\.sh' $(SH_TESTS)))

# The newest minor release of each, and one from before heap records referred to visibility maps.
POSTGRES_VERSIONS := 13 14 15 16 17 18 19 17.2
# Those that a row of docs/guides/postgres-features.md relies on, and the others with Postgres, but none
# that takes long and doesn't depend on the version.
POSTGRES_TESTS = $(sort $(shell grep -l '^ *\# feature: ' $(SH_TESTS)) $(call marked,postgres: each version))
check-postgres: all $(TOOL_BIN) ## the tests that depend on Postgres, on each of POSTGRES_VERSIONS, which it fetches
	$(Q)$(TEST_ENV) tests/each-postgres.sh '$(POSTGRES_VERSIONS)' \
	    tests/run $(call all_chosen,$(POSTGRES_TESTS))

# One short test each of undo, of a restore and of lazy redo.
check-postgres-short:
	@POINTS=1 ONLY=sums $(MAKE) --no-print-directory check-postgres \
	    TESTS='/pg_undo_stored.t /truncated_map.t /fallback.t /oracle.t'

# The packages are only built for the step that needs them. tests/run would end a kept cluster.
KUBERNETES_STEP = $(filter $(1),$(or $(STEPS),image))
check-kubernetes: $(if $(call KUBERNETES_STEP,programs),all) ## the chart and the driver on a real cluster, under faults (as root; STEPS=...)
	@tools/install-packages.sh $(KUBERNETES_PACKAGES)
	$(if $(call KUBERNETES_STEP,image),@$(MAKE) --no-print-directory deb)
	$(Q)$(TEST_ENV) PAGEFS_DEBS='$(abspath $(BUILD))/deb' STEPS='$(STEPS)' \
	    KUBERNETES_DIR='$(abspath $(or $(KUBERNETES_DIR),$(BUILD)/kubernetes))' \
	    TEST_TIMEOUT=7200 REQUIRE_ALL=1 $(if $(KEEP_CLUSTER),,tests/run) tests/kubernetes/check.t

check-old-libraries: ## `make check` with gcc 11 and the oldest libraries that pagefs accepts (as root)
	@tools/install-packages.sh $(QUICK_PACKAGES) gcc-11
	+@tests/platforms/old-libraries.sh $(BUILD) $(MAKE) --no-print-directory $(or $(GOALS),check)

DEBIAN_SUITES := bookworm trixie
check-debian: ## `make quickstart check` in bare trees of DEBIAN_SUITES, with their security updates (as root)
	@tools/install-packages.sh git mmdebstrap
	@for suite in $(DEBIAN_SUITES); do \
	    tests/platforms/bare-debian.sh $(BUILD)/debian/$$suite $$suite \
	        sh -c 'make quickstart && make quickstart-stop && REQUIRE_ALL=1 make check' || exit; \
	done

check-platforms: ## the tarballs on bare systems, and under qemu on x86-64 and arm64 (as root)
	@tools/install-packages.sh $(PLATFORM_PACKAGES)
	@$(MAKE) --no-print-directory portable ARCH=amd64
	@$(MAKE) --no-print-directory portable ARCH=arm64
	$(Q)$(TEST_ENV) PLATFORMS_DIR='$(abspath $(BUILD))/platforms' TEST_TIMEOUT=7200 REQUIRE_ALL=1 \
	    TARBALLS='$(abspath $(BUILD))/$(RELEASE)-linux' \
	    tests/run $(call chosen,$(wildcard tests/platforms/*.t))

postgres-samples: ## write the samples of each version in tests/unit/golden anew
	@WRITE_GOLDEN=1 $(MAKE) --no-print-directory check-postgres TESTS=pg_wal_reader

check-san: ## the tests under AddressSanitizer with UBSan, then under ThreadSanitizer
	@$(MAKE) --no-print-directory check-san-run SAN=address,undefined
	@$(MAKE) --no-print-directory check-san-run SAN=thread

# Not those that prove that a simulation finds faults: they take long, and prove no more here. Nor,
# under ThreadSanitizer, the longer ones that never start a thread.
ONE_THREAD := $(filter-out %/sim_threads %/sim_takeover,$(SIM_BIN)) $(FUZZ_BIN) \
    $(call named,$(addprefix test_,clock_steps delta diff history_replicated marks reader retention sealed \
    store store_ancestry store_compact tree_attr tree_check tree_check_names tree_files tree_names \
    volume_log),$(UNIT_BIN))
NOT_SANITIZED := %_plants $(if $(filter thread,$(SAN)),$(ONE_THREAD) %/sim_cluster)
# Shell tests that also run under the sanitizers, or all but ThreadSanitizer, say so in a line.
SAN_SH_TESTS := $(call marked,sanitizers: (yes$(if $(filter thread,$(SAN)),,|address)))
SANITIZED := $(filter-out $(NOT_SANITIZED),$(SAN_SH_TESTS) $(TEST_PROGRAMS))
check-san-run: sh-programs $(filter-out %.t,$(call chosen,$(SANITIZED)))
	$(call run_tests,$(SANITIZED))

# ---- for CI and releases, which choose among all of them (tests/ci) ----------------------------
.PHONY: fetch-servers list-suites run-listed check-release

# Some tests need these besides the packages.
fetch-servers:
	@for release in 15 17 18 13; do tests/fetch-postgres.sh $$release || exit; done
	@tests/fetch-azurite.sh

# Those left out need applications that are never installed automatically, or only measure.
SOAK_TESTS = $(filter-out $(call marked,soak: only by name,$(ALL_SOAK)),$(ALL_SOAK))
PLAIN_TESTS = $(call long_first,$(SOAK_TESTS) $(MODEL_TESTS) $(integration_tests) $(full_tests))
# A line for each suite: its name, then its tests (tests/ci/suites.py). The other suites use 15.
list-suites:
	@echo quick $(quick_tests:$(OUT)/%=%)
	@echo plain $(PLAIN_TESTS:$(OUT)/%=%)
	@echo uring $(URING_TESTS)
	@echo $(SAN) $(SANITIZED:$(OUT)/%=%)
	@printf 'postgres-%s $(call long_first,$(POSTGRES_TESTS))\n' $(filter-out 15,$(POSTGRES_VERSIONS))

LISTED_FILES := $(foreach test,$(LISTED),$(if $(filter %.t,$(test)),,$(OUT)/)$(test))
run-listed: $(if $(filter %.t,$(LISTED)),sh-programs) $(filter-out %.t,$(LISTED_FILES))
	$(call run_tests,$(LISTED_FILES))

check-release: ## all that a version must pass; continues where it stopped (as root; PARTS= chooses some)
	@python3 -B tests/ci/release.py $(PARTS)

# ---- lint, fuzzing and long runs ---------------------------------------------------------------
.PHONY: lint lint-style format fuzz fuzz-run soak

lint-style: ## include order, style, manual pages, links, the tables of planted faults
	tests/lint/includes.py
	tests/lint/style.sh
	tests/lint/docs.sh
	@for name in $(SIM_PLANTS); do tests/sim/plant.sh $$name >/dev/null || exit; done
	python3 -B tests/plants/check.py --lint
	python3 -B tests/plants/syncs.py
	python3 -B tests/ci/test_plan.py
	python3 -B tests/ci/test_release.py

lint: lint-style ## that, and the static analysis of C and of shell scripts
	tests/lint/scripts.sh
	tests/lint/analysis.sh

format: ## lay out the C sources with clang-format 14 (FILES=... for some of them)
	clang-format -i $(or $(FILES),$(call below,$(FS_DIRS) pg apps migrate/pg tools tests tests/unit,*.[ch]))

fuzz: ## fuzz each target for FUZZ_SECONDS with libFuzzer (clang)
	@$(MAKE) --no-print-directory CC=clang SAN=fuzzer,address,undefined fuzz-run

# New inputs are kept in the build directory; what is worth keeping is copied to tests/fuzz/corpus.
fuzz-run: $(FUZZ_BIN)
	@set -e; for f in $(call chosen,$(FUZZ_BIN)); do \
	    t=$${f##*/fuzz_}; new=$(OUT)/corpus/$$t; old=tests/fuzz/corpus/$$t; mkdir -p $$new; \
	    echo "== $$t"; \
	    $$f -max_total_time=$(FUZZ_SECONDS) -timeout=10 -rss_limit_mb=2048 -print_final_stats=1 \
	        -artifact_prefix=$$new- $$new $$(test ! -d $$old || echo $$old); \
	done

# $(call soak,TESTS): run these of tests/soak at the same time.
soak = SOAK_TESTS='$(basename $(notdir $(1)))' SOAK_MINUTES=$(SOAK_MINUTES) $(TEST_ENV) tests/soak.sh
soak: sh-programs $(if $(TESTS),,tests $(SIM_BIN)) ## new seeds for SOAK_MINUTES, all tiers and sanitizers; with TESTS=, only those of tests/soak
ifneq ($(TESTS),)
	$(Q)$(foreach test,$(call all_chosen,$(ALL_SOAK)),$(call soak,$(test)) &&) true
else
	$(call soak,$(call marked,soak: always,$(ALL_SOAK))) $(SIM_BIN) $(SH_TESTS)
	@$(MAKE) --no-print-directory check-full TIERS='full integration'
	@$(MAKE) --no-print-directory check-san
endif
