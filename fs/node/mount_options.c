#include "fs/node/mount_options.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/start_dir.h"
#include "base/text_builder.h"
#include "base/timetext.h"
#include "consensus/members.h"
#include "fs/node/options_list.h"
#include "fs/serve/pageserver_pool.h"
#include "fs/serve/read_order.h"
#include "objstore/store_options.h"

#define SPIN_MAX_US  10000
#define IDLE_MAX_S   86400
#define POOL_LIMIT   1024
#define UPLOAD_MAX_S 3600

#define VERIFY_NS (7 * 86400 * PFS_NS_PER_S)

static const struct pfs_mount_options defaults = {.threads = PFS_MOUNT_THREADS_DEFAULT,
                                                  .spin_us = PFS_MOUNT_SPIN_DEFAULT,
                                                  .idle_s = PFS_MOUNT_IDLE_DEFAULT,
                                                  .pool_min = PFS_POOL_MIN,
                                                  .pool_max = PFS_POOL_MAX,
                                                  .pool_idle_s = PFS_POOL_IDLE_S,
                                                  .archive_ns = PFS_MOUNT_ARCHIVE_NS,
                                                  .verify_ns = VERIFY_NS};

enum kind {
    /* Without a value: */
    FLAG,    /* bool: `name` sets it, `opposite` clears it */
    CHOICE,  /* an enum: `name` sets it to `value`, `opposite` to `otherwise` */
    KERNEL,  /* passed on to mount(2) */
    REFUSED, /* known, but not supported */
    /* With one: */
    LABEL,    /* a security label: passed on */
    TEXT,     /* char * */
    SIZE,     /* size_t */
    DURATION, /* unsigned, in units of unit_ns, from min to max */
    OWN,      /* has a function of its own */
};

struct row {
    const char *name;
    enum kind kind;
    size_t at; /* of its field */
    const char *opposite;
    int value, otherwise;
    uint64_t unit_ns, min, max;
    int (*parse)(struct pfs_mount_options *opt, const char *value);
    /* Adds it to the printed list; NULL: FLAG, TEXT, SIZE and DURATION are there unless they have
     * their default, or are `quiet`. */
    void (*print)(const struct pfs_mount_options *opt, struct pfs_text_builder *text);
    bool quiet;
};

/* --- values ----------------------------------------------------------------------------------- */

static int hand_on(struct pfs_mount_options *opt, const char *name, const char *value)
{
    struct pfs_text_builder text = {.buf = &opt->kernel};

    if (opt->kernel.len)
        pfs_text_builder_add(&text, ",");
    pfs_text_builder_add(&text, name);
    if (value) {
        pfs_text_builder_add(&text, "=");
        pfs_text_builder_add_escaped(&text, value);
    }
    return text.err;
}

static int replace(char **slot, const char *value)
{
    char *copy = strdup(value);

    if (!copy)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    free(*slot);
    *slot = copy;
    return 0;
}

static int parse_count(const char *name, const char *value, unsigned max, unsigned *out)
{
    char *end;
    const unsigned long n = strtoul(value, &end, 10);

    if (value[0] < '0' || value[0] > '9' || *end || n < 1 || n > max)
        return pfs_fail(PFS_EINVAL, "option %s=%s: a whole number from 1 to %u is needed", name,
                        value, max);
    *out = (unsigned)n;
    return 0;
}

static int parse_threads(struct pfs_mount_options *opt, const char *value)
{
    return parse_count("threads", value, PFS_MOUNT_THREADS_MAX, &opt->threads);
}

static int parse_readers(struct pfs_mount_options *opt, const char *value)
{
    return parse_count("readers", value, PFS_PAGESERVERS_MAX, &opt->readers);
}

static int parse_size(const char *name, const char *value, size_t *out)
{
    uint64_t bytes;
    int err = pfs_size_parse(value, PFS_MIB, &bytes);

    if (!err && (bytes < PFS_MIB || bytes > PFS_MIB << 20))
        err = pfs_fail(PFS_EINVAL, "must be from 1M to 1T; a plain number is in MiB");
    if (err)
        return pfs_context(err, "option %s=%s", name, value);
    *out = bytes;
    return 0;
}

static int parse_duration(const struct row *r, const char *value, unsigned *out)
{
    uint64_t ns;
    int err = pfs_duration_parse(value, r->unit_ns, &ns);

    if (!err && (ns < r->min * r->unit_ns || ns > r->max * r->unit_ns))
        err = pfs_fail(PFS_EINVAL, "must be from %s to %s; a plain number is in %s",
                       pfs_duration_print(r->min * r->unit_ns).s,
                       pfs_duration_print(r->max * r->unit_ns).s,
                       r->unit_ns == PFS_NS_PER_S ? "seconds" : "microseconds");
    if (err)
        return pfs_context(err, "option %s=%s", r->name, value);
    *out = (unsigned)((ns + r->unit_ns - 1) / r->unit_ns);
    return 0;
}

/* "MIN-MAX", or "MAX". */
static int parse_pool(struct pfs_mount_options *opt, const char *value)
{
    unsigned min = 0, max;
    int end = 0;

    if ((sscanf(value, "%4u-%4u%n", &min, &max, &end) != 2 || value[end]) &&
        (sscanf(value, "%4u%n", &max, &end) != 1 || value[end]))
        max = 0;
    if (!isdigit((unsigned char)value[0]) || max < 1 || max > POOL_LIMIT || min > max)
        return pfs_fail(PFS_EINVAL,
                        "option pool=%s: the smallest and largest number of connections are "
                        "needed, such as 5-20; at most %d",
                        value, POOL_LIMIT);
    opt->pool_min = min;
    opt->pool_max = max;
    return 0;
}

static int parse_cache(struct pfs_mount_options *opt, const char *value)
{
    if (strcmp(value, "kernel") == 0)
        opt->cache = PFS_CACHE_KERNEL;
    else if (strcmp(value, "direct") == 0)
        opt->cache = PFS_CACHE_DIRECT;
    else
        return pfs_fail(PFS_EINVAL, "option cache=%s: must be kernel or direct", value);
    return 0;
}

/* "never" is 0. */
static int parse_span(const char *name, const char *value, uint64_t *ns)
{
    int err = 0;

    if (strcmp(value, "never") == 0)
        *ns = 0;
    else if ((err = pfs_duration_parse(value, 0, ns)))
        err = pfs_context(err, "option %s", name);
    return err;
}

static int parse_archive(struct pfs_mount_options *opt, const char *value)
{
    return parse_span("archive_after", value, &opt->archive_ns);
}

static int parse_verify(struct pfs_mount_options *opt, const char *value)
{
    return parse_span("verify_every", value, &opt->verify_ns);
}

static int parse_upload_lag(struct pfs_mount_options *opt, const char *value)
{
    static const struct row row = {
        .name = "max_upload_lag", .unit_ns = PFS_NS_PER_S, .max = UPLOAD_MAX_S};

    opt->max_upload_lag_s = 0;
    opt->never_waits = strcmp(value, "never") == 0;
    return opt->never_waits ? 0 : parse_duration(&row, value, &opt->max_upload_lag_s);
}

static int parse_ignore(struct pfs_mount_options *opt, const char *value)
{
    if (strcmp(value, "loss") == 0)
        opt->accepts_loss = true;
    else if (strcmp(value, "moved") == 0)
        opt->ignores_move = true;
    else
        return pfs_fail(PFS_EINVAL, "option ignore=%s: must be loss or moved", value);
    return 0;
}

static void print_allow(const struct pfs_mount_options *opt, struct pfs_text_builder *text)
{
    if (opt->allow != PFS_ALLOW_DEFAULT)
        pfs_text_builder_add(text, opt->allow == PFS_ALLOW_OTHER  ? ",allow_other"
                                   : opt->allow == PFS_ALLOW_ROOT ? ",allow_root"
                                                                  : ",noallow_other");
}

static void print_upload_lag(const struct pfs_mount_options *opt, struct pfs_text_builder *text)
{
    if (opt->never_waits)
        pfs_text_builder_add(text, ",max_upload_lag=never");
    else if (opt->max_upload_lag_s)
        pfs_text_builder_printf(text, ",max_upload_lag=%u", opt->max_upload_lag_s);
}

static void print_ignore(const struct pfs_mount_options *opt, struct pfs_text_builder *text)
{
    if (opt->accepts_loss)
        pfs_text_builder_add(text, ",ignore=loss");
}

static void print_pool(const struct pfs_mount_options *opt, struct pfs_text_builder *text)
{
    if (opt->served)
        pfs_text_builder_printf(text, ",pool=%u-%u,pool_idle=%u", opt->pool_min, opt->pool_max,
                                opt->pool_idle_s);
}

static void print_readers(const struct pfs_mount_options *opt, struct pfs_text_builder *text)
{
    if (opt->readers)
        pfs_text_builder_printf(text, ",readers=%u", opt->readers);
}

static void print_archive(const struct pfs_mount_options *opt, struct pfs_text_builder *text)
{
    if (opt->archive_ns != defaults.archive_ns)
        pfs_text_builder_printf(text, ",archive_after=%s",
                                opt->archive_ns ? pfs_duration_print(opt->archive_ns).s : "never");
}

static void print_verify(const struct pfs_mount_options *opt, struct pfs_text_builder *text)
{
    if (opt->verify_ns != defaults.verify_ns)
        pfs_text_builder_printf(text, ",verify_every=%s",
                                opt->verify_ns ? pfs_duration_print(opt->verify_ns).s : "never");
}

/* --- the table -------------------------------------------------------------------------------- */

#define AT(field)     .at = offsetof(struct pfs_mount_options, field)
#define SECONDS(most) .unit_ns = PFS_NS_PER_S, .min = 1, .max = (most)

/* In the order in which they are printed. */
static const struct row rows[] = {
    {"ro", FLAG, AT(readonly), "rw", .quiet = true},
    {"atime", CHOICE, AT(atime), "noatime", PFS_ATIME_RELATIME, .otherwise = PFS_ATIME_NOATIME},
    {"relatime", CHOICE, AT(atime), "norelatime", PFS_ATIME_RELATIME,
     .otherwise = PFS_ATIME_RELATIME},
    {"strictatime", CHOICE, AT(atime), "nostrictatime", PFS_ATIME_STRICT,
     .otherwise = PFS_ATIME_RELATIME},
    {"allow_other", CHOICE, AT(allow), "noallow_other", PFS_ALLOW_OTHER,
     .otherwise = PFS_ALLOW_OWNER, .print = print_allow},
    {"allow_root", CHOICE, AT(allow), "noallow_root", PFS_ALLOW_ROOT, .otherwise = PFS_ALLOW_OWNER},
    {"cache", OWN, .parse = parse_cache},
    {"threads", OWN, .parse = parse_threads},
    {"spin", DURATION, AT(spin_us), .unit_ns = 1000, .max = SPIN_MAX_US},
    {"noxattr", FLAG, AT(no_xattr), .opposite = "xattr"},
    {"noawake", FLAG, AT(no_awake), .opposite = "awake"},
    {"nopriority", FLAG, AT(no_priority), .opposite = "priority"},
    {"nouring", FLAG, AT(no_uring), .opposite = "uring"},
    {"noscratch", FLAG, AT(no_scratch), .opposite = "scratch"},
    {"scratch_size", SIZE, AT(scratch_bytes)},
    {"noredo_ahead", FLAG, AT(no_redo_ahead), .opposite = "redo_ahead"},
    {"redo_cache", SIZE, AT(redo_cache_bytes)},
    {"idle", DURATION, AT(idle_s), SECONDS(IDLE_MAX_S)},
    {"pool", OWN, .parse = parse_pool, .print = print_pool},
    {"pool_idle", DURATION, AT(pool_idle_s), SECONDS(IDLE_MAX_S), .quiet = true},
    {"branch", TEXT, AT(branch)},
    {"snapshot", TEXT, AT(snapshot)},
    {"lsn", TEXT, AT(lsn)},
    {"time", TEXT, AT(time)},
    {"safekeepers", TEXT, AT(safekeepers)},
    {"pageservers", TEXT, AT(pageservers)},
    {"readers", OWN, .parse = parse_readers, .print = print_readers},
    {"zone", TEXT, AT(zone)},
    {"ca", TEXT, AT(ca)},
    {"cert", TEXT, AT(cert)},
    {"key", TEXT, AT(key)},
    {"volume-uuid", TEXT, AT(volume_uuid)},
    {"listen", TEXT, AT(listen)},
    {"metrics", TEXT, AT(metrics)},
    {"insecure", FLAG, AT(insecure), .opposite = "noinsecure"},
    {"takeover", FLAG, AT(takeover), .opposite = "notakeover"},
    {"writer", TEXT, AT(writer)},
    {"ignore", OWN, .parse = parse_ignore, .print = print_ignore},
    {"takeover_from", TEXT, AT(takeover_from)},
    {"isolate", FLAG, AT(isolate), .opposite = "noisolate"},
    {"refuse_unseen", FLAG, AT(refuse_unseen), .opposite = "norefuse_unseen"},
    {"standby", FLAG, AT(standby), .opposite = "nostandby"},
    {"supervise", FLAG, AT(supervise), .opposite = "nosupervise"},
    {"offline", FLAG, AT(offline), .opposite = "nooffline"},
    {"memtable", SIZE, AT(memtable_bytes)},
    {"block_cache", SIZE, AT(block_cache_bytes)},
    {"flush_journal", SIZE, AT(flush_journal_bytes)},
    {"nowarm", FLAG, AT(cold), .opposite = "warm"},
    {"nodiskcache", FLAG, AT(no_disk_cache), .opposite = "diskcache"},
    {"cache_dir", TEXT, AT(cache_dir)},
    {"cache_size", SIZE, AT(cache_bytes)},
    {"journal_upload_interval", DURATION, AT(upload_interval_s), SECONDS(UPLOAD_MAX_S)},
    {"max_upload_lag", OWN, .parse = parse_upload_lag, .print = print_upload_lag},
    {"_netdev", FLAG, AT(netdev), .quiet = true},
    {"archive_after", OWN, .parse = parse_archive, .print = print_archive},
    {"verify_every", OWN, .parse = parse_verify, .print = print_verify},
    {"verify_rate", SIZE, AT(verify_bytes)},
    {"local", TEXT, AT(local), .quiet = true},
    {"log", TEXT, AT(log_file), .quiet = true},
    {"suid", KERNEL, .opposite = "nosuid"},
    {"dev", KERNEL, .opposite = "nodev"},
    {"exec", KERNEL, .opposite = "noexec"},
    {"sync", KERNEL, .opposite = "async"},
    {"dirsync", .kind = KERNEL},
    {"context", .kind = LABEL},
    {"fscontext", .kind = LABEL},
    {"defcontext", .kind = LABEL},
    {"rootcontext", .kind = LABEL},
    {"remount", .kind = REFUSED},
    {"bind", .kind = REFUSED},
    {0},
};

_Static_assert(sizeof(enum pfs_atime) == sizeof(int) && sizeof(enum pfs_allow) == sizeof(int),
               "a CHOICE is written as an int");

/* Of mount(8) and fstab. default_permissions is always on; uhelper is for umount(8). */
static const char *const ignored[] = {"defaults",   "default_permissions",
                                      "auto",       "noauto",
                                      "nofail",     "user",
                                      "nouser",     "users",
                                      "nousers",    "owner",
                                      "noowner",    "group",
                                      "nogroup",    "silent",
                                      "loud",       "diratime",
                                      "nodiratime", "lazytime",
                                      "nolazytime", "comment",
                                      "uhelper",    NULL};

void pfs_mount_options_init(struct pfs_mount_options *opt)
{
    *opt = defaults;
    pfs_buf_init(&opt->kernel, 64 * 1024);
}

void pfs_mount_options_release(struct pfs_mount_options *opt)
{
    for (const struct row *r = rows; r->name; r++)
        if (r->kind == TEXT)
            free(*(char **)((char *)opt + r->at));
    free(opt->volume);
    free(opt->mountpoint);
    free(opt->served);
    free(opt->home);
    free(opt->home_options);
    pfs_buf_release(&opt->kernel);
}

static void print_row(const struct pfs_mount_options *opt, const struct row *r,
                      struct pfs_text_builder *text)
{
    const void *field = (const char *)opt + r->at, *usual = (const char *)&defaults + r->at;

    if (r->kind == FLAG && *(const bool *)field) {
        pfs_text_builder_printf(text, ",%s", r->name);
    } else if (r->kind == TEXT && *(char *const *)field) {
        pfs_text_builder_printf(text, ",%s=", r->name);
        pfs_text_builder_add_escaped(text, *(char *const *)field);
    } else if (r->kind == SIZE && *(const size_t *)field) {
        const size_t bytes = *(const size_t *)field;

        pfs_text_builder_printf(text, ",%s=%zu%s", r->name, bytes % PFS_MIB ? bytes : bytes >> 20,
                                bytes % PFS_MIB ? "B" : "");
    } else if (r->kind == DURATION && *(const unsigned *)field != *(const unsigned *)usual) {
        pfs_text_builder_printf(text, ",%s=%u", r->name, *(const unsigned *)field);
    } else if (r->print) {
        r->print(opt, text);
    }
}

void pfs_mount_options_print(const struct pfs_mount_options *opt, char *out, size_t size)
{
    static const char *const atime_names[] = {"relatime", "noatime", "strictatime"};
    struct pfs_buf buf;
    struct pfs_text_builder text = {.buf = &buf};

    pfs_buf_init(&buf, 128 * 1024);
    pfs_text_builder_printf(&text, "%s,%s,cache=%s,threads=%u", opt->readonly ? "ro" : "rw",
                            atime_names[opt->atime],
                            opt->cache == PFS_CACHE_DIRECT ? "direct" : "kernel", opt->threads);
    for (const struct row *r = rows; r->name; r++)
        if (!r->quiet)
            print_row(opt, r, &text);
    if (opt->kernel.len)
        pfs_text_builder_printf(&text, ",%.*s", (int)opt->kernel.len, (char *)opt->kernel.data);
    snprintf(out, size, "%.*s", (int)buf.len, buf.len ? (char *)buf.data : "");
    pfs_buf_release(&buf);
}

/* --- parsing ---------------------------------------------------------------------------------- */

/* name: the row's name, or its opposite. */
static int apply_row(struct pfs_mount_options *opt, const struct row *r, const char *name,
                     const char *value)
{
    const bool on = strcmp(name, r->name) == 0;
    void *field = (char *)opt + r->at;

    if (r->kind >= LABEL && (!value || !*value))
        return pfs_fail(PFS_EINVAL, "option %s needs a value: %s=...", name, name);
    if (r->kind < LABEL && value)
        return pfs_fail(PFS_EINVAL, "option %s takes no value, got %s=%s", name, name, value);
    switch (r->kind) {
    case FLAG:
        *(bool *)field = on;
        return 0;
    case CHOICE:
        *(int *)field = on ? r->value : r->otherwise;
        return 0;
    case KERNEL:
    case LABEL:
        return hand_on(opt, name, value);
    case TEXT:
        return replace(field, pfs_options_is_path(name, value) ? pfs_absolute(value).s : value);
    case SIZE:
        return parse_size(name, value, field);
    case DURATION:
        return parse_duration(r, value, field);
    case OWN:
        return r->parse(opt, value);
    default:
        return pfs_fail(PFS_EINVAL, "option %s is not supported: unmount and mount again instead",
                        name);
    }
}

/* Also comments for other programs, which mount(8) may pass on: x-systemd.automount and the
 * like. */
static bool is_ignored(const char *name)
{
    for (const char *const *word = ignored; *word; word++)
        if (strcmp(*word, name) == 0)
            return true;
    return strncmp(name, "x-", 2) == 0 || strncmp(name, "X-", 2) == 0;
}

/* The mount option store_NAME=VALUE sets NAME=VALUE for the store (objstore/objstore.h). */
static int add_store_option(struct pfs_mount_options *opt, const char *name, const char *value)
{
    const char *before = opt->home_options ? opt->home_options : "";
    char *all;

    if (!value || !*value || strchr(value, ','))
        return pfs_fail(PFS_EINVAL, "option store_%s needs a value without a comma", name);
    if (asprintf(&all, "%s%s%s=%s", before, *before ? "," : "", name, value) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    free(opt->home_options);
    opt->home_options = all;
    return 0;
}

static int apply(struct pfs_mount_options *opt, const char *name, const char *value, bool sloppy)
{
    if (!*name && !value)
        return 0;
    if (strncmp(name, "store_", strlen("store_")) == 0)
        return add_store_option(opt, name + strlen("store_"), value);
    for (const struct row *r = rows; r->name; r++)
        if (strcmp(r->name, name) == 0 || (r->opposite && strcmp(r->opposite, name) == 0))
            return apply_row(opt, r, name, value);
    if (sloppy || is_ignored(name))
        return 0;
    if (strcmp(name, "endpoint") == 0 || strcmp(name, "region") == 0 ||
        strcmp(name, "profile") == 0 || strcmp(name, "account") == 0 ||
        pfs_obj_option_is_secret(name))
        return pfs_fail(PFS_EINVAL, "unknown option %s; for an object store, use store_%s=", name,
                        name);
    if (strchr(name, '&')) /* the value is the rest of a secret */
        return pfs_fail(PFS_EINVAL, "a comma ends an option: in a SAS token, write it as %%2C");
    if (opt->safekeepers && !value && strchr(name, ':'))
        return pfs_fail(PFS_EINVAL, "unknown option %s; separate safekeepers with '+'", name);
    return pfs_fail(PFS_EINVAL, "unknown option %s%s%s", name, value ? "=" : "",
                    value ? value : "");
}

int pfs_mount_options_add(struct pfs_mount_options *opt, const char *list, bool sloppy)
{
    char *text = malloc(strlen(list) + 1), *value;
    int err = 0;

    if (!text)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    while (!err && list) {
        err = pfs_options_next(&list, text, &value);
        if (!err)
            err = apply(opt, text, value, sloppy);
    }
    free(text);
    return err;
}

void pfs_mount_options_safekeepers(const struct pfs_mount_options *opt, struct pfs_members *out)
{
    const char *next = opt->safekeepers;

    *out = (struct pfs_members){0};
    while (next && out->n < PFS_MEMBERS_MAX &&
           pfs_mount_options_address(&next, out->at[out->n].address) > 0)
        out->n++;
}
