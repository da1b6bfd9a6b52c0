# pagefs. `make help` lists what can be made; V=1 shows the commands.

# ---- choices ---------------------------------------------------------------------------------
ifeq ($(origin CC),default)
CC      := gcc
endif
AR      ?= ar
SAN     ?=
WERROR  ?=
PREFIX  ?= /usr/local
DESTDIR ?=
# How many compilers run at the same time, and how many tests, which mostly wait; a part of the names
# of the tests to run (empty: all).
JOBS    ?= $(shell nproc)
TEST_JOBS ?= $(shell echo $$(($(JOBS) + 4)))
TESTS   ?=
ifeq ($(MAKELEVEL)$(filter -j%,$(MAKEFLAGS)),0)
MAKEFLAGS += -j$(JOBS)
endif
ifneq ($(filter clean,$(MAKECMDGOALS)),)
.NOTPARALLEL:
endif
# Seconds that each target is fuzzed by `make fuzz`, and the length of `make soak`.
FUZZ_SECONDS ?= 60
SOAK_MINUTES ?= 30

# ---- packages of Debian 12, all in one place ---------------------------------------------------
BUILD_PACKAGES := gcc libc6-dev make pkg-config libfuse3-dev libzstd-dev libjansson-dev \
    libxxhash-dev libssl-dev libmicrohttpd-dev libcurl4-openssl-dev libexpat1-dev fuse3 \
    libpq-dev libncurses-dev liburing-dev liblz4-dev libgnutls28-dev mount util-linux rsync \
    libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler
QUICKSTART_PACKAGES := $(BUILD_PACKAGES) postgresql procps
DEB_PACKAGES := build-essential debhelper
TEST_PACKAGES := $(BUILD_PACKAGES) clang clang-format clang-tidy cppcheck libclang-rt-dev \
    libcmocka-dev perl python3 bsdextrautils mandoc shellcheck jq zstd git spin attr acl \
    sqlite3 e2fsprogs procps iproute2 postgresql postgresql-contrib curl faketime openssl \
    $(DEB_PACKAGES) lintian mmdebstrap systemd-container prometheus tmux zsh fish \
    chromium-driver python3-selenium fonts-dejavu-core tzdata \
    haproxy patroni etcd-server python3-etcd sudo python3-psycopg python3-psycopg-pool gnuplot-nox \
    openapi-specification python3-jsonschema protobuf-compiler python3-grpcio python3-protobuf \
    pgbouncer libpostgresql-jdbc-java default-jdk-headless python3-yaml \
    postgresql-15-cron postgresql-15-pglogical ceph-common ceph-mon ceph-osd radosgw
KUBERNETES_PACKAGES := podman mmdebstrap iproute2 nftables openssl curl jq postgresql-client \
    python3-psycopg python3-grpcio python3-protobuf protobuf-compiler
BENCH_PACKAGES := $(QUICKSTART_PACKAGES) python3 fio jq curl zstd linux-perf python3-psycopg \
    iproute2 systemd pgbouncer \
    e2fsprogs xfsprogs btrfs-progs s3backer ceph-common ceph-mon ceph-osd radosgw

# ---- where things go: one directory for each compiler and sanitizer ----------------------------
comma  := ,
empty  :=
space  := $(empty) $(empty)
CONFIG := $(notdir $(firstword $(CC)))-$(if $(SAN),$(subst $(comma),-,$(SAN)),release)
BUILD  ?= build
OUT    := $(BUILD)/$(CONFIG)
BIN    := $(OUT)/bin
LIB    := $(OUT)/libpagefs.a
# What tests share; of it a test gets the files that it needs.
TESTLIB := $(OUT)/libtest.a
# The parts of pagefs-csi, and the code that is generated for its messages.
CSILIB := $(OUT)/libcsi.a
GEN    := $(OUT)/gen

# ---- sources -----------------------------------------------------------------------------------
ROOMS    := base wal net consensus consensus/link consensus/client consensus/safekeeper objstore \
    fs/store fs/tree fs/volume pg/files fs/remote fs/serve fs/node fs/api fs/mount fs/client \
    pg/server pg/ha pg/history pg/gateway
LIB_SRC  := $(sort $(wildcard $(ROOMS:%=%/*.c)))
PROGRAMS := $(patsubst tools/%.c,%,$(wildcard tools/pagefs.c tools/mount.pagefs.c tools/pagefs-*.c))
CSI_SRC  := $(sort $(wildcard tools/csi/*.c))
PROTOS   := $(patsubst tools/csi/%.proto,$(GEN)/%.pb-c,$(wildcard tools/csi/*.proto))
CMD_SRC  := $(sort $(filter-out $(PROGRAMS:%=tools/%.c) $(CSI_SRC),$(wildcard tools/*.c tools/*/*.c)))
MAN      := $(sort $(wildcard man/*.[1-9]))

TESTLIB_SRC := $(sort $(wildcard tests/lib/*.c))
SIM_SRC     := $(sort $(wildcard tests/sim/sim_*.c))
CLUSTER_SRC := $(sort $(wildcard tests/sim/cluster_*.c))
SIMLIB_SRC  := $(filter-out $(SIM_SRC) $(CLUSTER_SRC),$(sort $(wildcard tests/sim/*.c)))
UNIT_SRC    := $(sort $(wildcard tests/unit/test_*.c))
FUZZ_SRC    := $(sort $(wildcard tests/fuzz/fuzz_*.c))
TOOL_SRC    := $(sort $(wildcard tests/tools/*.c))
# These run no program that is shipped: a model, and programs with planted faults.
MODEL_TESTS  = $(OUT)/tests/sim/sim_consensus_plants tests/sh/consensus_model.t
# Some that take long and would come last begin first, so that no core is idle at the end.
LATE_TESTS  := $(wildcard $(addprefix tests/sh/,guides.t pageserver_faults.t remote_faults.t))
SH_TESTS    := $(LATE_TESTS) $(filter-out $(LATE_TESTS),$(sort $(wildcard tests/sh/*.t)))
# Shell tests that also run under the sanitizers, or all but ThreadSanitizer, say so in a line of
# their own.
SAN_SH_TESTS := $(if $(SH_TESTS),$(shell \
    grep -lxE '\# sanitizers: (yes$(if $(filter thread,$(SAN)),,|address))' $(SH_TESTS)))
ALL_SRC     := $(LIB_SRC) $(PROGRAMS:%=tools/%.c) $(CMD_SRC) $(CSI_SRC) $(TESTLIB_SRC) $(SIM_SRC) \
    $(SIMLIB_SRC) $(CLUSTER_SRC) $(UNIT_SRC) $(FUZZ_SRC) $(TOOL_SRC)

obj = $(patsubst %.c,$(OUT)/obj/%.o,$(1))
bin = $(patsubst %.c,$(OUT)/%,$(1))

UNIT_BIN := $(call bin,$(UNIT_SRC))
SIM_BIN  := $(call bin,$(SIM_SRC))
FUZZ_BIN := $(call bin,$(FUZZ_SRC))
TOOL_BIN := $(call bin,$(TOOL_SRC))
# These are pagefs under another name.
NAMES    := mkfs.pagefs fsck.pagefs umount.fuse.pagefs
BINS     := $(PROGRAMS:%=$(BIN)/%) $(if $(filter pagefs,$(PROGRAMS)),$(NAMES:%=$(BIN)/%))

# ---- flags -------------------------------------------------------------------------------------
# A library is asked for only if a source includes its header.
INCLUDERS := $(LIB_SRC) $(wildcard $(ROOMS:%=%/*.h) tools/*.h tools/*/*.h) \
    $(CMD_SRC) $(PROGRAMS:%=tools/%.c)
uses = $(if $(INCLUDERS),$(shell grep -lE '^.include <($(1))' $(INCLUDERS) | head -n1))
PKGS = $(if $(call uses,fuse),fuse3) $(if $(call uses,zstd),libzstd) \
    $(if $(call uses,jansson),jansson) $(if $(call uses,xxh),libxxhash) \
    $(if $(call uses,openssl/ssl),libssl) $(if $(call uses,openssl/),libcrypto) \
    $(if $(call uses,microhttpd),libmicrohttpd) $(if $(call uses,curl),libcurl) \
    $(if $(call uses,expat),expat) $(if $(call uses,libpq),libpq) $(if $(call uses,curses),ncursesw) \
    $(if $(call uses,liburing),liburing) $(if $(call uses,lz4),liblz4) \
    $(if $(call uses,gnutls),gnutls) $(if $(call uses,nghttp2),libnghttp2) \
    $(if $(call uses,protobuf-c),libprotobuf-c)
# Asked once, and only by a target that compiles: `make install-deps` must work without pkg-config.
ask = $(eval $(1) := $(if $(3),$(shell pkg-config $(2) $(3))))$($(1))
PKG_LIST   = $(eval PKG_LIST := $(strip $(PKGS)))$(PKG_LIST)
PKG_CFLAGS = $(call ask,PKG_CFLAGS,--cflags-only-I,$(PKG_LIST))
PKG_LIBS   = $(call ask,PKG_LIBS,--libs,$(PKG_LIST))
TEST_LIBS  = $(call ask,TEST_LIBS,--libs,cmocka)

CFLAGS   ?= -O2 -g
WARNINGS := -Wall -Wextra -Wshadow -Wmissing-prototypes -Wstrict-prototypes
# libFuzzer brings a main() of its own, so only the fuzz targets may be linked with it.
FUZZING  := $(filter fuzzer,$(subst $(comma),$(space),$(SAN)))
SAN_CC   := $(if $(SAN),-fsanitize=$(subst fuzzer,fuzzer-no-link,$(SAN)) \
    -fno-sanitize-recover=all -fno-omit-frame-pointer)
SAN_LINK := $(if $(SAN),-fsanitize=$(SAN))
ALL_CFLAGS = -std=c11 -D_GNU_SOURCE $(WARNINGS) $(if $(WERROR),-Werror) $(CFLAGS) -pthread \
    $(SAN_CC) -I. $(PKG_CFLAGS) $(CPPFLAGS)
LINK = $(CC) $(CFLAGS) -pthread $(subst fuzzer,fuzzer-no-link,$(SAN_LINK)) -Wl,--as-needed $(LDFLAGS)

Q := $(if $(V),,@)
say = $(if $(V),,@printf '  %-7s %s\n' $(1) $(2))

# ---- build -------------------------------------------------------------------------------------
.PHONY: all help tests FORCE
.DEFAULT_GOAL := all
.DELETE_ON_ERROR:
.SECONDARY:

all: $(BINS) ## build the programs into build/COMPILER-release/bin

# The many programs with a planted fault are built only where they run.
tests: $(UNIT_BIN) $(filter-out %_plants,$(SIM_BIN)) $(FUZZ_BIN) $(TOOL_BIN) ## build the test programs

# Files that are rewritten only when what they say changes. Every object hangs on the flags, the
# libraries on the list of their sources: one that was removed must leave them.
say_in = mkdir -p $(@D) && { echo '$(1)' | cmp -s - $@ || echo '$(1)' > $@; }

$(OUT)/flags: FORCE
	@if test -n '$(PKG_LIST)' && ! pkg-config --exists --print-errors $(PKG_LIST); then \
	    echo 'A library is missing: sudo make install-deps' >&2; exit 1; fi
	@$(call say_in,$(CC) $(ALL_CFLAGS))

$(OUT)/sources: FORCE
	@$(call say_in,$(LIB_SRC) $(TESTLIB_SRC) $(CSI_SRC))

$(OUT)/obj/%.o: %.c $(OUT)/flags
	@mkdir -p $(@D)
	$(call say,CC,$<)
	$(Q)$(CC) $(ALL_CFLAGS) $(GEN_CFLAGS) -MMD -MP -c -o $@ $<

$(GEN)/%.pb-c.c $(GEN)/%.pb-c.h: tools/csi/%.proto
	@mkdir -p $(@D)
	$(call say,PROTOC,$<)
	$(Q)protoc-c -Itools/csi --c_out=$(GEN) $<

$(GEN)/%.o: $(GEN)/%.c $(OUT)/flags
	$(call say,CC,$(<F))
	$(Q)$(CC) $(ALL_CFLAGS) -c -o $@ $<

CSI_TESTS := $(wildcard tests/unit/test_csi_*.c tests/fuzz/fuzz_csi_*.c)
CSI_USERS := $(call obj,tools/pagefs-csi.c $(CSI_SRC) $(CSI_TESTS))
$(CSI_USERS): $(PROTOS:%=%.h)
$(CSI_USERS): private GEN_CFLAGS = -isystem $(GEN)
$(BIN)/pagefs-csi $(call bin,$(CSI_TESTS)): $(CSILIB)

$(call obj,tools/cmd_web.c tools/pagefs-gateway.c): $(wildcard tools/web/*)
$(call obj,tools/cluster_init/host_script.c): tools/cluster_init/installer.sh
$(call obj,pg/history/undo_script.c pg/history/undo_survey.c): $(wildcard pg/history/undo_*.sql)

$(LIB): $(call obj,$(LIB_SRC))
$(TESTLIB): $(call obj,$(TESTLIB_SRC))
$(CSILIB): $(call obj,$(CSI_SRC)) $(PROTOS:%=%.o)
$(LIB) $(TESTLIB) $(CSILIB): $(OUT)/sources
	$(call say,AR,$@)
	$(Q)rm -f $@ && $(AR) rcs $@ $(filter %.o,$^)

$(BIN)/pagefs: $(call obj,$(CMD_SRC))
$(PROGRAMS:%=$(BIN)/%): $(BIN)/%: $(OUT)/obj/tools/%.o $(LIB)
	@mkdir -p $(@D)
	$(call say,LINK,$@)
	$(Q)$(LINK) -o $@ $(filter %.o $(CSILIB),$^) $(LIB) $(PKG_LIBS)

$(NAMES:%=$(BIN)/%): $(BIN)/pagefs
	$(Q)ln -sf pagefs $@

$(UNIT_BIN) $(SIM_BIN) $(TOOL_BIN): $(OUT)/%: $(OUT)/obj/%.o $(TESTLIB) $(LIB)
	@mkdir -p $(@D)
	$(call say,LINK,$@)
	$(Q)$(LINK) $(WRAPS) -o $@ $(filter %.o $(CSILIB),$^) $(TESTLIB) $(LIB) $(PKG_LIBS) $(TEST_LIBS)

$(filter-out %/sim_cluster,$(SIM_BIN)): $(call obj,$(SIMLIB_SRC))
$(OUT)/tests/unit/test_pageserver_client: private WRAPS = -Wl,--wrap=connect
$(OUT)/tests/unit/test_pg_sandbox: private WRAPS = -Wl,--wrap=pfs_pg_open_cwd
$(OUT)/tests/unit/test_reserve: private WRAPS = -Wl,--wrap=pfs_reserve_merge_ends
$(OUT)/tests/unit/test_catalog_crash: $(call obj,$(filter tests/sim/simdisk%,$(SIMLIB_SRC)))

# A simulation again for each fault that it must find: one source is another. Those of takeovers,
# fail-overs and clusters for those named so, and that of the consensus for the others.
PLANTS    := $(shell awk '/^[a-z]/ { print $$1 }' tests/sim/plants)
PLANT_BIN := $(PLANTS:%=$(OUT)/tests/sim/plants/%)
TAKEOVERS := $(filter $(OUT)/tests/sim/plants/takeover-%,$(PLANT_BIN))
FAILOVERS := $(filter $(OUT)/tests/sim/plants/failover-%,$(PLANT_BIN))
CLUSTERS  := $(filter $(OUT)/tests/sim/plants/cluster-%,$(PLANT_BIN))

$(OUT)/tests/sim/sim_consensus_plants: $(PLANT_BIN) | $(OUT)/tests/sim/sim_consensus
$(TAKEOVERS): $(call obj,tests/sim/sim_takeover.c)
$(FAILOVERS): $(call obj,tests/sim/sim_failover.c)
$(filter-out $(TAKEOVERS) $(FAILOVERS) $(CLUSTERS),$(PLANT_BIN)): $(call obj,tests/sim/sim_consensus.c)
$(filter-out $(CLUSTERS),$(PLANT_BIN)): $(call obj,$(SIMLIB_SRC))
$(PLANT_BIN): $(TESTLIB) $(LIB) tests/sim/plants tests/sim/plant.sh
	@mkdir -p $(@D)
	$(call say,PLANT,$(@F))
	$(Q)tests/sim/plant.sh $(@F) > $@.c
	$(Q)$(CC) $(ALL_CFLAGS) -c -o $@.o $@.c
	$(Q)$(LINK) $(WRAPS) -o $@ $@.o $(filter %.o,$^) $(TESTLIB) $(LIB) $(PKG_LIBS) $(TEST_LIBS)

# In sim_cluster, the product calls a simulated operating system (tests/sim/cluster_os.h).
$(OUT)/tests/sim/sim_cluster $(CLUSTERS): $(call obj,tests/sim/sim_cluster.c $(CLUSTER_SRC))
$(OUT)/tests/sim/sim_cluster $(CLUSTERS): private WRAPS = -Wl,--export-dynamic-symbol='pfs_*' \
    $(shell sed -n 's/^WRAP.[^,]*, \(\w*\),.*/-Wl,--wrap=\1/p' $(CLUSTER_SRC))

$(FUZZ_BIN): $(OUT)/%: $(OUT)/obj/%.o $(if $(FUZZING),,$(OUT)/obj/tests/fuzz/driver.o) \
    $(call obj,tests/lib/memio.c) $(LIB)
	@mkdir -p $(@D)
	$(call say,LINK,$@)
	$(Q)$(if $(FUZZING),$(CC) $(CFLAGS) -pthread $(SAN_LINK),$(LINK)) -o $@ \
	    $(filter %.o $(CSILIB),$^) $(LIB) $(PKG_LIBS)

-include $(patsubst %.c,$(OUT)/obj/%.d,$(ALL_SRC) tests/fuzz/driver.c)

# ---- tests -------------------------------------------------------------------------------------
.PHONY: unit sim fuzz-replay sh check check-run check-models check-uring check-s3-full check-san \
    check-san-build check-san-run lint format fuzz fuzz-run soak plateau soak-served check-postgres postgres-samples \
    check-kubernetes

# Those of $(1) with $(TESTS) in their names.
chosen = $(strip $(if $(TESTS),$(foreach t,$(1),$(if $(findstring $(TESTS),$(t)),$(t))),$(1)))
TEST_ENV = PAGEFS_BIN='$(abspath $(BIN))' PAGEFS_TEST_TOOLS='$(abspath $(OUT)/tests/tools)' \
    SAN='$(SAN)' TEST_LOGS='$(OUT)/logs'
PROVE  = $(TEST_ENV) prove --timer --jobs $(TEST_JOBS) --exec tests/run-one
prove  = $(if $(call chosen,$(1)),$(Q)$(PROVE) $(call chosen,$(1)),@echo 'no test to run')

unit: $(call chosen,$(UNIT_BIN)) ## unit tests
	$(call prove,$(UNIT_BIN))

sim: $(call chosen,$(SIM_BIN)) ## simulations with seeds (SEED=n replays one)
	$(call prove,$(SIM_BIN))

fuzz-replay: $(call chosen,$(FUZZ_BIN)) ## the fuzz targets on their stored inputs
	$(call prove,$(FUZZ_BIN))

sh: all $(TOOL_BIN) ## shell tests: real mounts, real Postgres (as root)
	$(call prove,$(SH_TESTS))

check: ## all tests; as root it installs what they need first
	@if test "$$(id -u)" = 0; then $(MAKE) --no-print-directory install-test-deps; fi
	@$(MAKE) --no-print-directory check-run

# Test programs come last: they are short and never wait, so no core is idle at the end.
TEST_PROGRAMS := $(filter-out $(MODEL_TESTS),$(SIM_BIN)) $(UNIT_BIN) $(FUZZ_BIN)
check-run: all $(call chosen,$(TEST_PROGRAMS)) $(TOOL_BIN)
	$(call prove,$(filter-out $(MODEL_TESTS),$(SH_TESTS)) $(TEST_PROGRAMS))

check-models: $(MODEL_TESTS) ## Spin's search of the consensus; simulations must find planted faults
	$(call prove,$(MODEL_TESTS))

check-uring: all $(TOOL_BIN) ## some shell tests by FUSE over io_uring, which it switches on meanwhile
	$(Q)tests/with-uring env $(PROVE) \
	    $(addprefix tests/sh/,uring.t killed_notifying.t posix_data.t posix_linux.t whole_writes.t)

check-s3-full: all $(TOOL_BIN) ## the tests of object storage on a cluster: 3 disks, 2 gateways
	$(Q)PAGEFS_TEST_S3_FULL=yes $(PROVE) $(call chosen,$(shell grep -l 'radosgw\.sh' $(SH_TESTS)))

POSTGRES_VERSIONS := 13 14 15 16 17 18
POSTGRES_DIR      := $(BUILD)/postgres
# Those that a row of docs/guides/postgres-features.md relies on, and the others about pg/, but none
# that takes long and doesn't depend on the version.
POSTGRES_TESTS = $(sort $(shell grep -l '^ *\# feature: ' $(SH_TESTS)) $(addprefix tests/sh/, \
    copy_sandbox.t import.t marks.t on_request.t pg_wal_reader.t postgres_branch.t \
    postgres_copies.t postgres_timeline.t psql.t replica.t team.t exact_points_edges.t \
    pg_diff.t pg_diff_places.t pg_log.t pg_names.t pg_undo.t gateway_port.t))
check-postgres: all $(TOOL_BIN) ## the tests of pg/ on each of POSTGRES_VERSIONS, from conda-forge
	$(Q)$(TEST_ENV) tests/each-postgres.sh '$(abspath $(POSTGRES_DIR))' '$(POSTGRES_VERSIONS)' \
	    prove --timer --jobs $(TEST_JOBS) --exec tests/run-one \
	    $(or $(call chosen,$(POSTGRES_TESTS)),$(error no test of Postgres has $(TESTS) in its name))

# The packages are only built for the step that needs them.
KUBERNETES_STEP = $(filter $(1),$(or $(STEPS),image))
check-kubernetes: $(if $(call KUBERNETES_STEP,programs),all) ## the chart and the driver on a real cluster, under faults (as root; STEPS=...)
	@tools/install-packages.sh $(KUBERNETES_PACKAGES)
	$(if $(call KUBERNETES_STEP,image),@$(MAKE) --no-print-directory deb)
	$(Q)$(TEST_ENV) PAGEFS_DEBS='$(abspath $(BUILD))/deb' STEPS='$(STEPS)' \
	    KUBERNETES_DIR='$(abspath $(or $(KUBERNETES_DIR),$(BUILD)/kubernetes))' \
	    TEST_TIMEOUT=7200 tests/run-one tests/kubernetes/check.t

postgres-samples: ## write the samples of each version in tests/unit/golden anew
	@WRITE_GOLDEN=1 $(MAKE) --no-print-directory check-postgres TESTS=pg_wal_reader

check-san: ## the tests under AddressSanitizer with UBSan, then under ThreadSanitizer
	@$(MAKE) --no-print-directory check-san-run SAN=address,undefined
	@$(MAKE) --no-print-directory check-san-run SAN=thread

# Not those that prove that a simulation finds faults: they take long, and prove no more here. Nor,
# under ThreadSanitizer, the longer ones that never start a thread.
ONE_THREAD := $(filter-out %/sim_threads %/sim_takeover,$(SIM_BIN)) $(FUZZ_BIN) \
    $(addprefix %/test_,clock_steps delta diff history_replicated marks reader retention sealed \
    store store_ancestry store_compact tree_attr tree_check tree_check_names tree_files tree_names \
    volume_log)
NOT_SANITIZED := %_plants $(if $(filter thread,$(SAN)),$(ONE_THREAD) %/sim_cluster)
# With SHORT=1, as in .ci/run, nor those that take the most time under that sanitizer.
LONG_SANITIZED := $(addprefix %/,failover.t dev_cluster.t branch_kill9.t scratch.t monitoring.t \
    supervise.t branches.t clone.t remote.t remote_past.t gateway_mask.t test_remote_torture \
    test_store_merging $(if $(filter thread,$(SAN)), \
    kill9.t history_mount.t gateway_db.t volumes.t test_safekeeper test_store_replicated \
    test_store_faults test_obj_cache test_page_history test_quorum_torture safekeeper.t csi_node.t \
    pageserver_clients.t test_quorum_fetch test_safekeeper_faults, \
    copy_sandbox.t keep_warm.t pg_tune.t test_store_objects \
    objstore.t objstore_faults.t layers_kill9.t cli_history.t psql.t replica.t recover.t \
    sim_format test_store_compact test_branch_faults))
SANITIZED := $(filter-out $(NOT_SANITIZED) $(if $(SHORT),$(LONG_SANITIZED)), \
    $(SAN_SH_TESTS) $(TEST_PROGRAMS))
check-san-build: all $(filter-out %.t,$(SANITIZED)) $(TOOL_BIN)
check-san-run: export SIM_SECONDS ?= 8
check-san-run: check-san-build
	$(call prove,$(SANITIZED))

lint: ## include order, style, manual pages, shell scripts, static analysis
	tests/lint/includes.sh
	tests/lint/style.sh
	tests/lint/docs.sh
	@for name in $(PLANTS); do tests/sim/plant.sh $$name >/dev/null || exit; done
	tests/lint/analysis.sh

format: ## lay out the C sources with clang-format 14 (FILES=... for some of them)
	clang-format -i $(or $(FILES),$(wildcard $(ROOMS:%=%/*.[ch]) tools/*.[ch] tools/*/*.[ch] tests/*/*.[ch]))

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

soak = SOAK_TESTS='$(1)' SOAK_MINUTES=$(SOAK_MINUTES) $(TEST_ENV) tests/soak.sh
soak: all tests $(SIM_BIN) ## simulations and crash tests with new seeds for SOAK_MINUTES; check-san
	$(call soak,plateau served_faults) $(SIM_BIN) $(SH_TESTS)
	@$(MAKE) --no-print-directory check-san

plateau: all ## of `make soak` only this: no disk keeps growing under steady writing
	$(call soak,plateau)

soak-served: all $(TOOL_BIN) ## ... or only this: random faults against a served volume
	$(call soak,served_faults)

# ---- to see it -----------------------------------------------------------------------------------
.PHONY: quickstart quickstart-stop bench

quickstart: ## Postgres on pagefs, killed and brought back, and its past, in two minutes (as root)
	@$(MAKE) --no-print-directory install-packages PACKAGES='$(QUICKSTART_PACKAGES)'
	@$(MAKE) --no-print-directory all
	@PAGEFS_BIN='$(abspath $(BIN))' tools/quickstart.sh start

quickstart-stop: ## stop what quickstart left running, and remove it
	@PAGEFS_BIN='$(abspath $(BIN))' tools/quickstart.sh stop

bench: ## ratios against the same disk's ext4, as a table and a plot (as root; BENCH_FULL=1: all)
	@$(MAKE) --no-print-directory install-packages PACKAGES='$(BENCH_PACKAGES)'
	@$(MAKE) --no-print-directory all $(TOOL_BIN)
	@$(TEST_ENV) tests/bench/run.sh --out $(BUILD)/bench $(BENCH_ARGS)

# ---- installation --------------------------------------------------------------------------------
.PHONY: install uninstall install-deps install-test-deps install-packages clean

install-deps: ## apt: what it takes to build and run
	@tools/install-packages.sh $(BUILD_PACKAGES)

install-test-deps: ## apt: what it takes to run the tests; more by micromamba and npm, if they are there
	@tools/install-packages.sh $(TEST_PACKAGES)
	@command -v duckdb >/dev/null || test -x $(BUILD)/duckdb/bin/duckdb || \
	    ! command -v micromamba >/dev/null || \
	    micromamba create -qy -p $(abspath $(BUILD))/duckdb -c conda-forge duckdb-cli
	@command -v actionlint >/dev/null || test -x $(BUILD)/actionlint/bin/actionlint || \
	    ! command -v micromamba >/dev/null || \
	    micromamba create -qy -p $(abspath $(BUILD))/actionlint -c conda-forge actionlint
	@command -v helm >/dev/null || test -x $(BUILD)/helm/bin/helm || \
	    ! command -v micromamba >/dev/null || \
	    micromamba create -qy -p $(abspath $(BUILD))/helm -c conda-forge kubernetes-helm
	@test -d $(BUILD)/node/node_modules/pg || ! command -v npm >/dev/null || \
	    npm install --silent --no-audit --no-fund --ignore-scripts --prefix $(BUILD)/node pg@8

install-packages:
	@tools/install-packages.sh $(PACKAGES)

BINDIR  := $(DESTDIR)$(PREFIX)/bin
SBINDIR := $(DESTDIR)$(PREFIX)/sbin
MANDIR  := $(DESTDIR)$(PREFIX)/share/man
COMPDIR := $(DESTDIR)$(PREFIX)/share/bash-completion/completions
ZSHDIR  := $(DESTDIR)$(PREFIX)/share/zsh/site-functions
FISHDIR := $(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d
DATADIR := $(DESTDIR)$(PREFIX)/share/pagefs
DOCDIR  := $(DESTDIR)$(PREFIX)/share/doc/pagefs
# In the layout of the source tree, so that their links work.
DOCS    := $(wildcard *.md docs/*.* docs/*/*.* examples/*/*.*)
UNITDIR := $(DESTDIR)$(PREFIX)/lib/systemd/system
UNITS   := $(notdir $(wildcard packaging/*.service packaging/*.socket))
# Install packaging/$(1) as $(2), with the places of other files filled in.
fill_in = sed 's,@BINDIR@,$(PREFIX)/bin,; s,@BASH_COMPLETION@,$(COMPDIR:$(DESTDIR)%=%)/pagefs,' \
    packaging/$(1) > $(2) && chmod 644 $(2)
# mount(8) looks for mount.TYPE in /sbin alone, which is /usr/sbin wherever /usr is merged. A prefix
# elsewhere gets a link from there; HELPERDIR= (empty) leaves it out.
HELPERDIR ?= $(if $(filter /usr/sbin,$(realpath /sbin)),/usr/sbin,/sbin)
HELPER    := $(if $(filter-out $(PREFIX)/sbin,$(HELPERDIR)),$(DESTDIR)$(HELPERDIR)/mount.pagefs)
# What is mounted has the type fuse.pagefs: this is the name that `mount -o remount` looks for.
REMOUNT   := $(if $(HELPERDIR),$(DESTDIR)$(HELPERDIR)/mount.fuse.pagefs)
# And this the one that umount(8) does.
UMOUNT    := $(if $(HELPERDIR),$(DESTDIR)$(HELPERDIR)/umount.fuse.pagefs)

install: all ## install below PREFIX (/usr/local); DESTDIR stages
	install -d $(BINDIR) $(SBINDIR) $(COMPDIR) $(UNITDIR) $(if $(HELPERDIR),$(DESTDIR)$(HELPERDIR)) \
	    $(ZSHDIR) $(FISHDIR) $(DATADIR) $(sort $(foreach m,$(MAN),$(MANDIR)/man$(subst .,,$(suffix $(m)))))
	install -m 755 $(filter-out %/mount.pagefs,$(PROGRAMS:%=$(BIN)/%)) $(BINDIR)
	install -m 755 $(BIN)/mount.pagefs $(SBINDIR)
	install -m 644 packaging/completion/pagefs.bash $(COMPDIR)/pagefs
	$(call fill_in,completion/pagefs.zsh,$(ZSHDIR)/_pagefs)
	$(call fill_in,completion/pagefs.fish,$(FISHDIR)/pagefs.fish)
	install -m 644 packaging/monitoring/* packaging/failover/* $(DATADIR)
	$(foreach u,$(UNITS),$(call fill_in,$(u),$(UNITDIR)/$(u)) &&) true
	$(foreach n,$(NAMES),ln -sf ../bin/pagefs $(SBINDIR)/$(n) &&) true
	$(if $(HELPER),ln -sf $(PREFIX)/sbin/mount.pagefs $(HELPER))
	$(if $(REMOUNT),ln -sf $(PREFIX)/sbin/mount.pagefs $(REMOUNT))
	$(if $(UMOUNT),ln -sf $(PREFIX)/bin/pagefs $(UMOUNT))
	$(foreach m,$(MAN),install -m 644 $(m) $(MANDIR)/man$(subst .,,$(suffix $(m))) &&) true
	$(foreach n,$(NAMES),ln -sf pagefs-volume.8 $(MANDIR)/man8/$(n).8 &&) true
	ln -sf mount.pagefs.8 $(MANDIR)/man8/mount.fuse.pagefs.8
	for f in $(DOCS); do install -D -m $$(test -x $$f && echo 755 || echo 644) $$f $(DOCDIR)/$$f || exit; done

uninstall: ## remove what install put there
	rm -f $(patsubst %,$(BINDIR)/%,$(filter-out mount.pagefs,$(PROGRAMS))) \
	    $(SBINDIR)/mount.pagefs $(COMPDIR)/pagefs $(UNITS:%=$(UNITDIR)/%) \
	    $(NAMES:%=$(SBINDIR)/%) $(HELPER) $(REMOUNT) $(UMOUNT) \
	    $(foreach m,$(MAN),$(MANDIR)/man$(subst .,,$(suffix $(m)))/$(notdir $(m))) \
	    $(NAMES:%=$(MANDIR)/man8/%.8) $(MANDIR)/man8/mount.fuse.pagefs.8 \
	    $(ZSHDIR)/_pagefs $(FISHDIR)/pagefs.fish
	rm -rf $(DATADIR) $(DOCDIR)

# ---- releases --------------------------------------------------------------------------------------
.PHONY: dist deb

RELEASE  = pagefs-$(shell sed -n 's/.*PFS_VERSION "\(.*\)"/\1/p' base/program_version.h)
RELEASED = $(shell sed -n '/^ -- /{s/.*>  //p;q}' packaging/debian/changelog)
SHIPPED  = $(sort $(filter-out build $(BUILD) .git,$(wildcard * .[a-z]*)))

dist: ## a reproducible tarball, build/pagefs-VERSION.tar.gz
	@mkdir -p $(BUILD)
	tar --format=gnu --sort=name --mtime='$(RELEASED)' --owner=0 --group=0 --numeric-owner \
	    --mode=u=rwX,go=rX,a-s --exclude=__pycache__ --transform='s,^,$(RELEASE)/,S' \
	    -I 'gzip -9n' -cf $(BUILD)/$(RELEASE).tar.gz $(SHIPPED)

deb: dist ## Debian packages, in build/deb
	@tools/install-packages.sh $(BUILD_PACKAGES) $(DEB_PACKAGES)
	rm -rf $(BUILD)/deb && mkdir $(BUILD)/deb && tar -C $(BUILD)/deb -xf $(BUILD)/$(RELEASE).tar.gz
	cd $(BUILD)/deb/$(RELEASE) && cp -r packaging/debian . && \
	    MAKEFLAGS= DEB_BUILD_OPTIONS=noautodbgsym dpkg-buildpackage -b --no-sign -J$(JOBS)
	rm -r $(BUILD)/deb/$(RELEASE)

clean: ## remove the build directory
	rm -rf $(BUILD)

help: ## this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  %-18s %s\n", $$1, $$2 }' Makefile
	@echo
	@echo '  CC=clang  SAN=address,undefined|thread  WERROR=1  V=1  JOBS=n  TEST_JOBS=n  TESTS=part-of-a-name'
	@echo '  PREFIX=/usr/local  DESTDIR=  BUILD=build  FUZZ_SECONDS=n  SOAK_MINUTES=n'
