/* Unpacks a zip or tar file, and finds the dump in it.
 *
 * libarchive does the unpacking, as the program bsdtar: linked in, it would bring libxml2 and ICU
 * into every mount. It runs as the cluster's owner, and refuses entries that lead out of the
 * directory by ".." or through a link. Links and special files are then removed, so that nothing
 * is read through them either. */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/notice.h"
#include "pg/cluster/owner.h"
#include "pg/import/dump.h"

#define NAMED_MAX      8   /* files in a message */
#define ENV_CANNOT_RUN 126 /* the exit status of env(1), or the next one */

/* Only files of the highest rank in the package are considered. */
enum rank { ANY_FILE, PACKED, DUMP, DATA_DIRECTORY };

struct search {
    size_t top_len; /* of the directory's path, with its slash */
    enum rank rank;
    json_t *paths; /* as keys, relative to that directory */
};

/* --- the files -------------------------------------------------------------------------------- */

/* Call `visit` for everything in a directory, with the rights of the cluster's owner. */
static int walk(const struct pfs_dump *d, const char *dir,
                int (*visit)(FTS *tree, FTSENT *entry, void *ctx), void *ctx)
{
    struct pfs_path top = pfs_path("%s", dir);

    pfs_pg_owner_begin(&d->im->from);
    FTS *tree = fts_open((char *[]){top.s, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    int err = tree ? 0 : pfs_fail_errno(errno, "%s", dir);

    for (FTSENT *entry; !err && (entry = fts_read(tree));)
        err = visit(tree, entry, ctx);
    if (tree)
        fts_close(tree);
    pfs_pg_owner_end();
    return err;
}

/* A package may give its files any mode. */
static int tidy(FTS *tree, FTSENT *entry, void *ctx)
{
    const bool is_plain = entry->fts_info == FTS_D || entry->fts_info == FTS_F;

    (void)tree;
    (void)ctx;
    if (entry->fts_info == FTS_DP)
        return 0;
    if ((is_plain ? chmod(entry->fts_path, 0700) : unlink(entry->fts_path)) != 0)
        return pfs_fail_errno(errno, "%s", entry->fts_path);
    return 0;
}

/* An archive may contain directories that are read-only. */
static int make_writable(FTS *tree, FTSENT *entry, void *ctx)
{
    (void)tree;
    (void)ctx;
    if (entry->fts_info == FTS_D)
        (void)chmod(entry->fts_path, 0700);
    return 0;
}

void pfs_dump_remove_unpacked(const struct pfs_dump *d)
{
    if (*d->source->unpacked.s && walk(d, d->source->unpacked.s, make_writable, NULL) == 0 &&
        pfs_pg_remove_contents_as_owner(&d->im->from, d->source->unpacked.s) == 0)
        (void)rmdir(d->source->unpacked.s); /* maybe only root may change its parent */
}

/* A package within a package is unpacked below the first one's directory. */
static int make_directory(struct pfs_dump *d, struct pfs_path *dir)
{
    const struct pfs_pg_cluster *c = &d->im->from;
    const bool is_first = !*d->source->unpacked.s;

    *dir =
        pfs_path("%s/pagefs-dump-XXXXXX", is_first ? pfs_dump_temp_dir() : d->source->unpacked.s);
    if (!is_first)
        pfs_pg_owner_begin(c);
    const int err = mkdtemp(dir->s) ? 0 : pfs_fail_errno(errno, "%s (TMPDIR)", dir->s);

    if (!is_first)
        pfs_pg_owner_end();
    if (err || !is_first)
        return err;
    d->source->unpacked = *dir;
    if (geteuid() == 0 && lchown(dir->s, c->uid, c->gid) != 0)
        return pfs_fail_errno(errno, "%s", dir->s);
    return 0;
}

/* In the locale C, bsdtar refuses names that aren't ASCII. Without a passphrase, it would ask. */
static int extract(const struct pfs_dump *d, const char *dir)
{
    struct pfs_child child = {.args = PFS_ARGS("env", "LC_ALL=C.UTF-8", "bsdtar", "-xf-", "-C", dir,
                                               "--no-xattrs", "--exclude", "__MACOSX",
                                               "--passphrase", "none"),
                              .out = PFS_CHILD_NULL};
    const int err = pfs_dump_feed(d, &child);

    if (err == PFS_EIO && WEXITSTATUS(child.status) >= ENV_CANNOT_RUN)
        return pfs_fail(PFS_ENOENT, "unpacking it needs bsdtar: install the package "
                                    "libarchive-tools or bsdtar, or unpack it yourself");
    if (err == PFS_EIO)
        return pfs_fail(err, "it can't be unpacked in %s (TMPDIR); the reason is above",
                        pfs_dump_temp_dir());
    return err ? err : walk(d, dir, tidy, NULL);
}

/* --- which one is the dump -------------------------------------------------------------------- */

static bool matches(const char *pattern, const char *name)
{
    return fnmatch(pattern, name, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

bool pfs_dump_has_name_of_dump(const char *name)
{
    return matches("*.@(sql|psql|pgsql|dump|pgdump|dmp|backup)?(.gz|.zst|.lz4|.xz|.bz2)", name);
}

static bool begins_as_dump(const char *path)
{
    char head[PFS_DUMP_HEAD_BYTES + 1] = "";
    const int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    const bool was_read = fd >= 0 && read(fd, head, PFS_DUMP_HEAD_BYTES) > 0;

    pfs_close_quietly(fd);
    return was_read && (pfs_dump_format_of(head) || strstr(head, "\n-- PostgreSQL database "));
}

static enum rank rank_of(const FTSENT *file)
{
    if (matches("*/global/pg_control", file->fts_path))
        return DATA_DIRECTORY;
    if (pfs_dump_has_name_of_dump(file->fts_name) || begins_as_dump(file->fts_path))
        return DUMP;
    return matches("*.@(tar|tgz|zip|7z|gz|zst|lz4|xz|bz2)", file->fts_name) ? PACKED : ANY_FILE;
}

static int consider(FTS *tree, FTSENT *entry, void *search)
{
    struct search *s = search;
    const bool is_directory_dump =
        entry->fts_info == FTS_D && pfs_exists(entry->fts_path, "toc.dat");
    const bool is_hidden = entry->fts_name[0] == '.'; /* such as .git, and macOS' ._NAME */

    if (is_directory_dump || is_hidden)
        fts_set(tree, entry, FTS_SKIP);
    if (is_hidden || (!is_directory_dump && entry->fts_info != FTS_F))
        return 0;
    const enum rank rank = is_directory_dump ? DUMP : rank_of(entry);
    const char *path = entry->fts_level ? entry->fts_path + s->top_len : ".";

    if (rank > s->rank) {
        s->rank = rank;
        json_object_clear(s->paths);
    }
    if (rank == s->rank && json_object_set_new_nocheck(s->paths, path, json_true()))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    return 0;
}

/* Add the last part of each name that a script includes to a set. */
static void note_includes(const char *path, json_t *included)
{
    FILE *f = fopen(path, "re");
    struct pfs_dump_script script;

    if (!f)
        return;
    pfs_dump_script_init(&script, f);
    while (pfs_dump_next(&script) == 1) {
        const struct pfs_dump_named named = pfs_dump_named_by(&script);

        if (named.is_script)
            json_object_set_new_nocheck(included, basename(named.path.s), json_true());
    }
    pfs_dump_script_release(&script);
    fclose(f);
}

static void drop_included(const struct pfs_dump *d, const char *dir, json_t *paths)
{
    json_t *included = json_object(), *value;
    const char *path;
    void *next;

    pfs_pg_owner_begin(&d->im->from);
    json_object_foreach(paths, path, value) {
        note_includes(pfs_path("%s/%s", dir, path).s, included);
    }
    pfs_pg_owner_end();
    json_object_foreach_safe(paths, next, path, value) {
        if (json_object_get(included, basename(path)))
            json_object_del(paths, path);
    }
    json_decref(included);
}

static int refuse_several(json_t *paths)
{
    struct pfs_path list = {""};
    void *at = json_object_iter(paths);

    for (unsigned n = 0; at && n < NAMED_MAX; n++, at = json_object_iter_next(paths, at))
        list = pfs_path("%s, %.200s", list.s, json_object_iter_key(at));
    return pfs_fail(PFS_EINVAL,
                    "it has several dumps (%s%s): unpack it, and name those to load one by one, "
                    "the schema first",
                    list.s + 2, at ? ", ..." : "");
}

static int choose(const struct pfs_dump *d, const char *dir, struct search *s)
{
    if (s->rank == DATA_DIRECTORY)
        return pfs_fail(PFS_EINVAL, "it has a data directory, not a dump: unpack it, and import "
                                    "that directory");
    if (s->rank == DUMP && json_object_size(s->paths) > 1)
        drop_included(d, dir, s->paths);
    if (json_object_size(s->paths) == 1)
        return 0;
    if (s->rank == DUMP && json_object_size(s->paths) > 1)
        return refuse_several(s->paths);
    return pfs_fail(PFS_EINVAL, "it has no dump: none of its files is from pg_dump, or is named "
                                "*.sql or *.dump");
}

int pfs_dump_unpack(struct pfs_dump *d, struct pfs_path *dir, struct pfs_path *file)
{
    int err = make_directory(d, dir);
    struct search s = {.top_len = strlen(dir->s) + 1, .paths = json_object()};

    if (!err)
        err = extract(d, dir->s);
    if (!err)
        err = walk(d, dir->s, consider, &s);
    if (!err)
        err = choose(d, dir->s, &s);
    if (!err)
        *file = pfs_path("%s", json_object_iter_key(json_object_iter(s.paths)));
    if (!err && strcmp(file->s, ".") != 0)
        pfs_notice("found %s in it", file->s);
    json_decref(s.paths);
    return err;
}
