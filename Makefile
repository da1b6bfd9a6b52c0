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
# How many compilers run at the same time.
JOBS    ?= $(shell nproc)
ifeq ($(MAKELEVEL)$(filter -j%,$(MAKEFLAGS)),0)
MAKEFLAGS += -j$(JOBS)
endif
MAKEFLAGS += --no-builtin-rules
ifneq ($(filter clean,$(MAKECMDGOALS)),)
.NOTPARALLEL:
endif

# ---- packages of Debian 12 and 13, all in one place ------------------------------------------
BUILD_PACKAGES := gcc libc6-dev make pkg-config libfuse3-dev libzstd-dev libjansson-dev \
    libxxhash-dev libssl-dev libmicrohttpd-dev libcurl4-openssl-dev libexpat1-dev fuse3 \
    libpq-dev libncurses-dev liburing-dev liblz4-dev libgnutls28-dev mount util-linux rsync \
    libarchive-tools libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler
QUICKSTART_PACKAGES := $(BUILD_PACKAGES) postgresql procps
DEB_PACKAGES := build-essential debhelper
# Of the tiers of tests. In a name, @PG@ stands for the distribution's version of Postgres.
QUICK_PACKAGES := $(QUICKSTART_PACKAGES) libcmocka-dev perl python3 jq zstd attr curl openssl \
    iproute2 locales tzdata mandoc sqlite3 faketime bsdextrautils e2fsprogs strace \
    protobuf-compiler python3-grpcio python3-protobuf git
FULL_PACKAGES := $(QUICK_PACKAGES) patchelf acl sudo lz4 \
    tmux zsh fish gnuplot-nox python3-psycopg python3-psycopg-pool python3-yaml python3-jsonschema \
    openapi-specification python3-jwt python3-cryptography \
    postgresql-@PG@-cron postgresql-@PG@-pglogical
INTEGRATION_PACKAGES := $(FULL_PACKAGES) $(DEB_PACKAGES) lintian mmdebstrap systemd-container \
    prometheus chromium-driver python3-selenium fonts-dejavu-core haproxy patroni etcd-server \
    python3-etcd pgbackrest pgbouncer libpostgresql-jdbc-java default-jdk-headless \
    python3-django python3-psycopg2 ruby ruby-activerecord ruby-pg podman podman-compose iptables \
    docker.io docker-compose \
    alembic runc tini ceph-common ceph-mon ceph-osd radosgw python3-asyncpg python3-sqlalchemy \
    php-cli php-pgsql golang-go golang-github-lib-pq-dev golang-github-jackc-pgx-v4-dev
# Never installed automatically, since Redmine sets up a database on the machine.
SOAK_PACKAGES := redmine redmine-pgsql
# Of lint, the sanitizers and the models.
ANALYSIS_PACKAGES := clang clang-format clang-tidy cppcheck libclang-rt-dev mandoc shellcheck spin
KUBERNETES_PACKAGES := podman mmdebstrap iproute2 nftables openssl curl jq postgresql-client \
    python3-psycopg python3-grpcio python3-protobuf protobuf-compiler
PLATFORM_PACKAGES := qemu-system-x86 qemu-system-arm cpio kmod e2fsprogs openssl perl python3
BENCH_PACKAGES := $(QUICKSTART_PACKAGES) python3 fio jq curl zstd linux-perf python3-psycopg \
    iproute2 systemd pgbouncer sysbench s3backer \
    e2fsprogs xfsprogs btrfs-progs ceph-common ceph-mon ceph-osd radosgw

# ---- where things go: one directory for each compiler and sanitizer ----------------------------
comma  := ,
empty  :=
space  := $(empty) $(empty)
CONFIG := $(notdir $(firstword $(CC)))-$(or $(subst $(comma),-,$(SAN)),$(if $(COVERAGE),coverage,release))
BUILD  ?= build
OUT    := $(BUILD)/$(CONFIG)
BIN    := $(OUT)/bin
# The filesystem and everything below it, which needs no libpq; and pg/ with apps/.
FS_LIB  := $(OUT)/libfs.a
APP_LIB := $(OUT)/libapps.a
# What tests share, divided in the same way.
FS_TESTLIB  := $(OUT)/libtest-fs.a
APP_TESTLIB := $(OUT)/libtest-apps.a
# The code that is generated for the messages of pagefs-csi.
GEN := $(OUT)/gen

# ---- sources -----------------------------------------------------------------------------------
# $(call below,FOLDERS,PATTERN): the matching files, down to three levels of subfolders.
below = $(sort $(wildcard $(foreach depth,/ /*/ /*/*/ /*/*/*/,$(1:%=%$(depth)$(2)))))

FS_DIRS  := base wal net consensus objstore fs migrate/fs
FS_SRC   := $(call below,$(FS_DIRS),*.c)
APP_SRC  := $(call below,pg apps migrate/pg,*.c)
PROGRAMS := $(patsubst tools/%.c,%,$(wildcard tools/pagefs.c tools/mount.pagefs.c tools/pagefs-*.c))
FS_PROGRAMS := pagefs-pageserver pagefs-safekeeper
PROTOS   := $(patsubst apps/csi/%.proto,$(GEN)/%.pb-c,$(wildcard apps/csi/*.proto))
CMD_SRC  := $(filter-out $(PROGRAMS:%=tools/%.c),$(call below,tools,*.c))
MAN      := $(sort $(wildcard man/*.[1-9]))

TESTLIB_SRC := $(call below,tests/lib,*.c)
SIM_SRC     := $(sort $(wildcard tests/sim/sim_*.c))
CLUSTER_SRC := $(sort $(wildcard tests/sim/cluster_*.c))
SIMLIB_SRC  := $(filter-out $(SIM_SRC) $(CLUSTER_SRC),$(sort $(wildcard tests/sim/*.c)))
UNIT_SRC    := $(call below,tests/unit,test_*.c)
FUZZ_SRC    := $(sort $(wildcard tests/fuzz/fuzz_*.c))
TOOL_SRC    := $(sort $(wildcard tests/tools/*.c))
ALL_SRC     := $(FS_SRC) $(APP_SRC) $(PROGRAMS:%=tools/%.c) $(CMD_SRC) $(TESTLIB_SRC) $(SIM_SRC) \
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
# `make check-old-libraries` tests the minimums.
PKGS := 'fuse3 >= 3.10' 'libcurl >= 7.76' 'libssl >= 3.0' 'libcrypto >= 3.0' \
    'libxxhash >= 0.8' 'jansson >= 2.11' libzstd liblz4 libmicrohttpd expat gnutls libnghttp2
APP_PKGS := libpq ncursesw libprotobuf-c
GLIBC := 2.34
# Without this one, FUSE over io_uring is left out (fs/mount/uring.c).
URING := $(shell pkg-config --exists 'liburing >= 2.3' 2>/dev/null && echo liburing)
# Asked once, and only by a target that compiles: `make install-deps` must work without pkg-config.
ask = $(eval $(1) := $(shell pkg-config $(2) $(3) 2>/dev/null))$($(1))
PKG_CFLAGS = $(call ask,PKG_CFLAGS,--cflags-only-I,$(PKGS) $(URING))
PKG_LIBS   = $(call ask,PKG_LIBS,--libs,$(PKGS) $(URING))
APP_CFLAGS = $(call ask,APP_CFLAGS,--cflags-only-I,$(APP_PKGS))
APP_LIBS   = $(call ask,APP_LIBS,--libs,$(APP_PKGS))
TEST_LIBS  = $(call ask,TEST_LIBS,--libs,cmocka)

CFLAGS   ?= -O2 -g
WARNINGS := -Wall -Wextra -Wshadow -Wmissing-prototypes -Wstrict-prototypes
# libFuzzer brings a main() of its own, so only the fuzz targets may be linked with it.
FUZZING  := $(filter fuzzer,$(subst $(comma),$(space),$(SAN)))
SAN_CC   := $(if $(SAN),-fsanitize=$(subst fuzzer,fuzzer-no-link,$(SAN)) \
    -fno-sanitize-recover=all -fno-omit-frame-pointer)
SAN_LINK := $(if $(SAN),-fsanitize=$(SAN))
ALL_CFLAGS = -std=c11 -D_GNU_SOURCE $(WARNINGS) $(if $(WERROR),-Werror) $(CFLAGS) -pthread \
    $(SAN_CC) $(COVERAGE) -I. $(PKG_CFLAGS)$(if $(URING),, -DPFS_NO_URING) $(CPPFLAGS)
LINK = $(CC) $(CFLAGS) -pthread $(subst fuzzer,fuzzer-no-link,$(SAN_LINK)) $(COVERAGE) \
    $(LINKER) -Wl,--as-needed $(LDFLAGS)

Q := $(if $(V),,@)
say = $(if $(V),,@printf '  %-7s %s\n' $(1) $(2))

# ---- build -------------------------------------------------------------------------------------
.PHONY: all help FORCE
.DEFAULT_GOAL := all
.DELETE_ON_ERROR:
.SECONDARY:

all: $(BINS) ## build the programs into build/COMPILER-release/bin

# Files that are rewritten only when what they say changes. Every object hangs on the flags, the
# libraries on the list of their sources: one that was removed must leave them.
say_in = mkdir -p $(@D) && { echo '$(1)' | cmp -s - $@ || echo '$(1)' > $@; }

$(OUT)/flags: FORCE
	@tools/check-libraries.sh $(GLIBC) $(PKGS)
	@$(call say_in,$(CC) $(ALL_CFLAGS))

$(OUT)/app-flags: FORCE
	@tools/check-libraries.sh $(GLIBC) $(APP_PKGS)
	@$(call say_in,$(APP_CFLAGS))

$(OUT)/sources: FORCE
	@$(call say_in,$(FS_SRC) $(APP_SRC) $(TESTLIB_SRC))

$(OUT)/obj/%.o: %.c $(OUT)/flags
	@mkdir -p $(@D)
	$(call say,CC,$<)
	$(Q)$(CC) $(ALL_CFLAGS) $(OWN_CFLAGS) $(TEST_CFLAGS) -MMD -MP -c -o $@ $<

$(GEN)/%.pb-c.c $(GEN)/%.pb-c.h: apps/csi/%.proto
	@mkdir -p $(@D)
	$(call say,PROTOC,$<)
	$(Q)protoc-c -Iapps/csi --c_out=$(GEN) $<

$(GEN)/%.o: $(GEN)/%.c $(OUT)/flags
	$(call say,CC,$(<F))
	$(Q)$(CC) $(ALL_CFLAGS) $(OWN_CFLAGS) -c -o $@ $<

CSI_USERS := $(call obj,$(filter tools/pagefs-csi.c apps/csi/% tests/unit/apps/csi/% \
    tests/fuzz/fuzz_csi_%,$(ALL_SRC)))
$(CSI_USERS): $(PROTOS:%=%.h)

APP_OBJECTS := $(call obj,$(APP_SRC) $(CMD_SRC) $(filter tests/lib/pg/%,$(TESTLIB_SRC))) $(CSI_USERS)
$(APP_OBJECTS) $(PROTOS:%=%.o): $(OUT)/app-flags
$(APP_OBJECTS) $(PROTOS:%=%.o): private OWN_CFLAGS = $(APP_CFLAGS) -isystem $(GEN)

# The compiler doesn't list the files that a source embeds (base/embed.h).
EMBEDDED := $(shell grep -oE '"(fs|pg|apps|migrate|tools)/[a-z_/]+\.(sql|sh)"' /dev/null \
    $(FS_SRC) $(APP_SRC) $(CMD_SRC) | tr -d '"')
$(foreach pair,$(EMBEDDED),$(eval $(OUT)/obj/$(subst .c:,.o: ,$(pair))))
$(call obj,tools/web/cmd_web.c tools/pagefs-gateway.c): $(wildcard tools/web/static/*)

$(FS_LIB): $(call obj,$(FS_SRC))
$(APP_LIB): $(call obj,$(APP_SRC)) $(PROTOS:%=%.o)
$(FS_TESTLIB): $(call obj,$(filter-out tests/lib/pg/%,$(TESTLIB_SRC)))
$(APP_TESTLIB): $(call obj,$(filter tests/lib/pg/%,$(TESTLIB_SRC)))
ARCHIVES := $(APP_TESTLIB) $(FS_TESTLIB) $(APP_LIB) $(FS_LIB)
$(ARCHIVES): $(OUT)/sources
	$(call say,AR,$@)
	$(Q)rm -f $@ && $(AR) rcs $@ $(filter %.o,$^)

# A program is linked with the objects and archives among its prerequisites, and their libraries.
LINKED = $(filter %.o,$^) $(filter $^,$(ARCHIVES)) $(if $(filter $(APP_LIB),$^),$(APP_LIBS)) $(PKG_LIBS)

$(BIN)/pagefs: $(call obj,$(CMD_SRC))
$(addprefix $(BIN)/,$(filter-out $(FS_PROGRAMS),$(PROGRAMS))): $(APP_LIB)
$(PROGRAMS:%=$(BIN)/%): $(BIN)/%: $(OUT)/obj/tools/%.o $(FS_LIB)
	@mkdir -p $(@D)
	$(call say,LINK,$@)
	$(Q)$(LINK) -o $@ $(LINKED)

$(NAMES:%=$(BIN)/%): $(BIN)/pagefs
	$(Q)ln -sf pagefs $@

-include $(patsubst %.c,$(OUT)/obj/%.d,$(ALL_SRC) tests/fuzz/driver.c)

include tests/tests.mk

# ---- to see it -----------------------------------------------------------------------------------
.PHONY: quickstart quickstart-stop bench manual

quickstart: ## Postgres on pagefs, killed and brought back, and its past, in two minutes (as root)
	@MAKE='$(MAKE)' tools/quickstart-build.sh $(BUILD) $(QUICKSTART_PACKAGES)
	@PAGEFS_BIN='$(abspath $(BIN))' tools/quickstart.sh start

quickstart-stop: ## stop what quickstart left running, and remove it
	@PAGEFS_BIN='$(abspath $(BIN))' tools/quickstart.sh stop

manual: all ## renew the lists of options in the manual pages, from the programs' --help
	PAGEFS_BIN='$(BIN)' tools/manual-options.py $(MAN)

bench: ## measure what docs/figures.md shows, in about an hour (as root; BENCH_ONLY=name: one case)
	@$(MAKE) --no-print-directory install-packages PACKAGES='$(BENCH_PACKAGES)'
	@$(MAKE) --no-print-directory all $(TOOL_BIN)
	@$(TEST_ENV) tests/bench/run.sh --out $(BUILD)/bench.tsv $(BENCH_ARGS)

# ---- installation --------------------------------------------------------------------------------
.PHONY: install uninstall install-deps install-test-deps install-packages clean

USES_DNF = $(shell command -v apt-get >/dev/null || command -v dnf)

install-deps: ## apt or dnf: what it takes to build and run
	@$(if $(USES_DNF),packaging/rpm/install-deps.sh,tools/install-packages.sh $(BUILD_PACKAGES))

install-test-deps: ## what all tiers of tests and lint need: by apt, and by micromamba if it is there
	@tools/install-packages.sh $(INTEGRATION_PACKAGES) $(ANALYSIS_PACKAGES)
	@tests/fetch-programs.sh $(BUILD)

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
USERUNITDIR := $(DESTDIR)$(PREFIX)/lib/systemd/user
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
	install -m 644 packaging/monitoring/* packaging/failover/* packaging/container/*.yaml $(DATADIR)
	install -m 644 packaging/pgbouncer.ini $(DATADIR)
	install -m 755 packaging/container/all-in-one.sh tools/web/static/pagefs-db.sh $(DATADIR)
	install -D -m 755 packaging/pagefs-generator $(UNITDIR)-generators/pagefs-generator
	$(foreach u,$(UNITS),$(call fill_in,$(u),$(UNITDIR)/$(u)) &&) true
	install -d $(USERUNITDIR)
	$(call fill_in,dev/pagefs-dev@.service,$(USERUNITDIR)/pagefs-dev@.service)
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
	    $(NAMES:%=$(SBINDIR)/%) $(HELPER) $(REMOUNT) $(UMOUNT) $(USERUNITDIR)/pagefs-dev@.service \
	    $(foreach m,$(MAN),$(MANDIR)/man$(subst .,,$(suffix $(m)))/$(notdir $(m))) \
	    $(NAMES:%=$(MANDIR)/man8/%.8) $(MANDIR)/man8/mount.fuse.pagefs.8 \
	    $(ZSHDIR)/_pagefs $(FISHDIR)/pagefs.fish $(UNITDIR)-generators/pagefs-generator
	rm -rf $(DATADIR) $(DOCDIR)

# ---- releases --------------------------------------------------------------------------------------
.PHONY: dist portable deb rpm

RELEASE  = pagefs-$(shell sed -n 's/.*PFS_VERSION "\(.*\)"/\1/p' base/program_version.h)
RELEASED = $(shell sed -n '/^ -- /{s/.*>  //p;q}' packaging/debian/changelog)
SHIPPED  = $(sort $(filter-out build $(BUILD) .git,$(wildcard * .[a-z]*)))
TAR      = tar --format=gnu --sort=name --mtime='$(RELEASED)' --owner=0 --group=0 --numeric-owner \
    --mode=u=rwX,go=rX,a-s --exclude=__pycache__ -I 'gzip -9n'
ARCH     = $(shell dpkg --print-architecture)
PORTABLE = $(RELEASE)-linux-$(ARCH)

dist: ## a reproducible tarball, build/pagefs-VERSION.tar.gz
	@mkdir -p $(BUILD)
	$(TAR) --transform='s,^,$(RELEASE)/,S' -cf $(BUILD)/$(RELEASE).tar.gz $(SHIPPED)

portable: ## programs with their libraries, build/pagefs-VERSION-linux-ARCH.tar.gz (ARCH=amd64|arm64)
	@tools/install-packages.sh $(filter-out %-dev,$(BUILD_PACKAGES))
	+@packaging/portable/stage.sh $(BUILD)/portable-$(ARCH) $(PORTABLE) $(ARCH) $(GLIBC) \
	    $(filter %-dev,$(BUILD_PACKAGES))
	$(TAR) -C $(BUILD)/portable-$(ARCH) -cf $(BUILD)/$(PORTABLE).tar.gz $(PORTABLE)

deb: dist ## Debian packages, in build/deb
	@tools/install-packages.sh $(BUILD_PACKAGES) $(DEB_PACKAGES)
	rm -rf $(BUILD)/deb && mkdir $(BUILD)/deb && tar -C $(BUILD)/deb -xf $(BUILD)/$(RELEASE).tar.gz
	cd $(BUILD)/deb/$(RELEASE) && cp -r packaging/debian . && \
	    MAKEFLAGS= DEB_BUILD_OPTIONS=noautodbgsym dpkg-buildpackage -b --no-sign -J$(JOBS)
	rm -r $(BUILD)/deb/$(RELEASE)

rpm: dist ## an RPM package, in build/rpm/RPMS
	@$(if $(USES_DNF),packaging/rpm/install-deps.sh rpm-build)
	MAKEFLAGS= rpmbuild -bb $(RPMBUILD_FLAGS) -D '_topdir $(abspath $(BUILD))/rpm' \
	    -D '_sourcedir $(abspath $(BUILD))' -D 'pagefs_version $(RELEASE:pagefs-%=%)' \
	    -D '_smp_mflags -j$(JOBS)' packaging/rpm/pagefs.spec

clean: ## remove the build directory
	rm -rf $(BUILD)

help: ## this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "  %-18s %s\n", $$1, $$2 }' \
	    Makefile tests/tests.mk
	@echo
	@echo '  CC=clang  SAN=address,undefined|thread  WERROR=1  V=1  JOBS=n  TEST_JOBS=n  TESTS=part-of-a-name'
	@echo '  PREFIX=/usr/local  DESTDIR=  BUILD=build  FUZZ_SECONDS=n  SOAK_MINUTES=n'
