#include "pg/history/redo_check.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/cancel.h"
#include "base/notice.h"
#include "fs/postgres/data_page.h"
#include "pg/cluster/owner.h"
#include "pg/history/redo_hints.h"
#include "pg/history/side.h"
#include "pg/policy/lazy_start.h"

enum { LAZY, PLAIN, WAYS };

/* Of pg_control: the last checkpoint's timeline and counters. Its place depends on whether the
 * background writer has logged anything. */
#define CONTROL_FROM       48
#define CONTROL_TO(layout) ((layout) < 1900 ? 100u : 112u)

struct redo_pair {
    const char *data[WAYS];
    struct pfs_hint_check *hints;
    struct pfs_redo_comparison *result;
};

/* --- comparing -------------------------------------------------------------------------------- */

static void differ(const struct redo_pair *p, const char *name, const char *how)
{
    if (p->result->differences++ == 0)
        p->result->first = pfs_path("%s %s", name, how);
}

static bool may_differ(const struct redo_pair *p, const char *name, uint64_t block,
                       unsigned char pages[WAYS][PFS_REDO_PAGE])
{
    const char *file = strrchr(name, '/') + 1;
    const bool is_main_fork = strncmp(name, "pg_", 3) != 0 && !file[strspn(file, "0123456789.")];

    return is_main_fork && pfs_hint_check_page(p->hints, name, block, pages[LAZY], pages[PLAIN]);
}

static void compare_page(const struct redo_pair *p, const char *name, uint64_t block,
                         unsigned char pages[WAYS][PFS_REDO_PAGE], size_t len)
{
    const bool is_control = strcmp(name, "global/pg_control") == 0;
    const size_t end = is_control ? CONTROL_TO(pfs_pg_control_layout(pages[PLAIN])) : len;
    size_t at = is_control ? CONTROL_FROM : 0;

    p->result->pages++;
    if (memcmp(pages[LAZY] + at, pages[PLAIN] + at, end - at) == 0)
        return;
    if (len == PFS_REDO_PAGE && may_differ(p, name, block, pages))
        return;
    while (pages[LAZY][at] == pages[PLAIN][at])
        at++;
    differ(p, name,
           pfs_path("differs in block %llu, at byte %zu", (unsigned long long)block, at).s);
}

static int compare_file(const struct redo_pair *p, const char *name)
{
    unsigned char pages[WAYS][PFS_REDO_PAGE] = {0};
    int fds[WAYS] = {-1, -1}, err = pfs_canceled();

    for (unsigned way = 0; way < WAYS && !err; way++)
        err = pfs_pg_open_as_owner(p->data[way], name, O_RDONLY, &fds[way]);
    for (uint64_t block = 0; !err; block++) {
        const ssize_t len = read(fds[LAZY], pages[LAZY], PFS_REDO_PAGE);

        if (len == 0)
            break;
        if (len < 0 || read(fds[PLAIN], pages[PLAIN], PFS_REDO_PAGE) != len)
            err = pfs_fail_errno(errno, "reading %s", name);
        else
            compare_page(p, name, block, pages, (size_t)len);
    }
    p->result->files++;
    pfs_close_quietly(fds[LAZY]);
    pfs_close_quietly(fds[PLAIN]);
    return err;
}

/* The kernel doesn't know when the mount has redone a page. A missing file has the mode 0. */
static int stat_uncached(const char *data, const char *name, struct statx *out)
{
    *out = (struct statx){0};
    if (statx(AT_FDCWD, pfs_path("%s/%s", data, name).s, AT_SYMLINK_NOFOLLOW | AT_STATX_FORCE_SYNC,
              STATX_BASIC_STATS, out) == 0 ||
        errno == ENOENT)
        return 0;
    return pfs_fail_errno(errno, "%s/%s", data, name);
}

static int compare_dir(const struct redo_pair *p, unsigned way, const char *name);

/* The recoveries run one after the other, so a file with the same time was written by neither.
 * The walk of the plain side only looks for files that the lazy one lacks. */
static int compare_entry(const struct redo_pair *p, unsigned way, const char *name)
{
    struct statx lazy, plain;
    int err = stat_uncached(p->data[LAZY], name, &lazy);

    if (err || (err = stat_uncached(p->data[PLAIN], name, &plain)))
        return err;
    if (!lazy.stx_mode != !plain.stx_mode)
        differ(p, name, lazy.stx_mode ? "exists only after lazy redo" : "is missing");
    else if (S_ISDIR(lazy.stx_mode))
        return compare_dir(p, way, name);
    else if (way == PLAIN || !S_ISREG(lazy.stx_mode))
        return 0;
    else if (lazy.stx_size != plain.stx_size)
        differ(p, name, "has another size");
    else if (memcmp(&lazy.stx_mtime, &plain.stx_mtime, sizeof(lazy.stx_mtime)) != 0)
        return compare_file(p, name);
    return 0;
}

static int is_compared(const struct dirent *entry)
{
    const char *name = entry->d_name;

    return *name != '.' && !strstr(name, "_fsm") && !strstr(name, "pg_internal.init");
}

static int compare_dir(const struct redo_pair *p, unsigned way, const char *name)
{
    struct dirent **entries = NULL;
    const int n =
        scandir(pfs_path("%s/%s", p->data[way], name).s, &entries, is_compared, alphasort);
    int err = n < 0 ? pfs_fail_errno(errno, "%s", name) : pfs_canceled();

    for (int i = 0; i < n; i++) {
        if (!err)
            err = compare_entry(p, way, pfs_path("%s/%s", name, entries[i]->d_name).s);
        free(entries[i]);
    }
    free(entries);
    return err;
}

static int compare_parts(const struct redo_pair *p)
{
    static const char *const parts[] = {"base",         "global",       "pg_xact",
                                        "pg_multixact", "pg_commit_ts", "pg_twophase"};
    int err = 0;

    for (unsigned way = 0; way < WAYS; way++)
        for (size_t i = 0; i < sizeof(parts) / sizeof(*parts) && !err; i++)
            err = compare_entry(p, way, parts[i]);
    return err;
}

static int compare_clusters(const struct pfs_pg_side *sides, struct pfs_redo_comparison *out)
{
    struct pfs_hint_check hints;
    const struct redo_pair pair = {
        {sides[LAZY].cluster.data, sides[PLAIN].cluster.data}, &hints, out};
    const int err = pfs_hint_check_init(&hints, sides[PLAIN].cluster.data);

    return err ? err : compare_parts(&pair);
}

/* --- recovering ------------------------------------------------------------------------------- */

/* A shutdown waits for all pages. */
static int shut_down(struct pfs_pg_side *side)
{
    struct pfs_pg_control control;
    int err = pfs_pg_server_stop(side->server.pid, SIGINT, 5);

    while (err == PFS_EBUSY && !(err = pfs_canceled()))
        err = pfs_pg_server_stop(side->server.pid, 0, 5);
    if (err)
        return err;
    side->server.pid = 0;
    err = pfs_pg_cluster_control(&side->cluster, PFS_PG_CONTROL_HEAD, &control);
    if (!err && control.state != PFS_PG_SHUT_DOWN)
        return pfs_fail(PFS_EIO, "a recovery couldn't be finished: see the mount's log");
    return err;
}

/* Without workers and clients, nothing reads a page, which could set hints in it. */
static int recover(struct pfs_pg_side *side, unsigned way, const struct pfs_pg_options *given)
{
    struct pfs_pg_options o = {.pgdata = given->pgdata,
                               .bindir = given->bindir,
                               .only_queried = way == LAZY,
                               .only_recovers = true};
    int err = pfs_pg_settings_append(&o.settings, &given->settings);

    if (!err)
        err = pfs_pg_settings_add_list(
            &o.settings, PFS_ARGS("max_worker_processes=0", (PFS_PG_LAZY_REDO "=require")));
    if (!err)
        err = pfs_pg_temp_start(&side->branch, &o, &side->cluster, &side->server);
    pfs_pg_settings_release(&o.settings);
    if (err)
        return err > 0 ? pfs_canceled() : err;
    return shut_down(side);
}

/* The point may be a branch that moves on, so both sides begin at a branch of it. */
static int check_branch(const struct pfs_pg_side *base, const struct pfs_pg_options *o,
                        struct pfs_redo_comparison *out)
{
    const char *name = base->branch.branch;
    struct pfs_pg_side sides[WAYS];
    int err = pfs_pg_sides_branch(base->branch.volume, PFS_ARGS(name, name), WAYS, sides);

    *out = (struct pfs_redo_comparison){0};
    for (unsigned way = 0; way < WAYS && !err; way++)
        err = recover(&sides[way], way, o);
    if (!err)
        err = compare_clusters(sides, out);
    return pfs_pg_sides_end(sides, WAYS, err);
}

int pfs_redo_check(const char *volume, const char *point, const struct pfs_pg_options *o,
                   struct pfs_redo_comparison *out)
{
    struct pfs_pg_side base;
    const int err = pfs_pg_sides_branch(volume, &point, 1, &base);

    return pfs_pg_sides_end(&base, 1, err ? err : check_branch(&base, o, out));
}

/* --- a branch's past -------------------------------------------------------------------------- */

struct redo_past {
    const char *volume, *branch, *root;
    struct pfs_pg_options options;
    bool has_marks;
};

static int check_state(const struct redo_past *p, pfs_lsn state)
{
    const struct pfs_path point = pfs_path("%s@%s", p->branch, pfs_lsn_print(state).s);
    struct pfs_redo_comparison result = {0};
    int err;

    pfs_notice("checking the lazy recovery at %s against Postgres' own", pfs_lsn_print(state).s);
    err = pfs_redo_check(p->volume, point.s, &p->options, &result);
    if (err == PFS_ERANGE) {
        pfs_notice("that recovery stays unchecked: %s", pfs_err_message());
        return 0;
    }
    if (err || result.differences == 0)
        return err;
    return pfs_fail(PFS_ECORRUPT, "its result differs from Postgres' own: %s", result.first.s);
}

static int check_cluster(void *past, const char *relative)
{
    struct redo_past *p = past;
    const struct pfs_path pgdata = pfs_path("/%s", relative);
    struct pfs_pg_cluster c;
    char line[32];
    pfs_lsn state;
    FILE *marks;
    int err;

    if (!pfs_exists(pfs_path("%s%s", p->root, pgdata.s).s, PFS_PG_LAZY_MARK))
        return 0;
    p->has_marks = true;
    if ((err = pfs_pg_cluster_find(p->root, pgdata.s, &c)) ||
        (err = pfs_pg_read_as_owner(c.data, PFS_PG_LAZY_MARK, &marks)))
        return err;
    pfs_cancel_on_signals();
    p->options.pgdata = pgdata.s;
    while (!err && fscanf(marks, "%31s", line) == 1)
        if (!(err = pfs_lsn_parse(line, &state)))
            err = check_state(p, state);
    p->options.pgdata = NULL;
    fclose(marks);
    if (!err)
        return pfs_pg_remove_as_owner(&c, PFS_PG_LAZY_MARK);
    return pfs_context(err, "checking a lazy recovery (to skip the check, remove " PFS_PG_LAZY_MARK
                            " from the branch's data directory)");
}

int pfs_redo_check_past(const char *volume, const char *branch, const char *root,
                        const struct pfs_pg_options *o)
{
    struct redo_past p = {volume, branch, root, *o, false};
    const int err = pfs_pg_cluster_each(root, o->pgdata, check_cluster, &p);

    return p.has_marks ? err : 0; /* the caller reports a branch or cluster that isn't there */
}
