#include "fs/postgres/pg_data_dir.h"

#include <string.h>
#include <sys/stat.h>

#include "base/path.h"
#include "fs/postgres/cluster_state.h"
#include "fs/tree/named_files.h"

#define LIST_BYTES         ((size_t)64 << 20)
#define DEFAULT_TABLESPACE 1663
#define GLOBAL_TABLESPACE  1664

/* Move past the digits with which a text begins. Returns their value; 0 if it is too large. */
static uint32_t take_number(const char **text)
{
    uint64_t n = 0;

    for (; **text >= '0' && **text <= '9' && n <= UINT32_MAX; ++*text)
        n = n * 10 + (unsigned)(**text - '0');
    return n > UINT32_MAX ? 0 : (uint32_t)n;
}

static uint32_t oid_of(const char *name)
{
    const uint32_t oid = take_number(&name);

    return *name ? 0 : oid;
}

uint32_t pfs_pg_data_dir_file_number(const char *name)
{
    static const char *const forks[] = {"_fsm", "_vm", "_init"};
    const uint32_t number = take_number(&name);

    for (size_t i = 0; i < sizeof(forks) / sizeof(*forks); i++)
        if (strncmp(name, forks[i], strlen(forks[i])) == 0)
            name += strlen(forks[i]);
    return !*name || (*name == '.' && oid_of(name + 1)) ? number : 0;
}

int pfs_pg_data_dir_version(struct pfs_tree *tree, uint64_t data, unsigned *out)
{
    char text[16] = "";
    const char *digits = text;
    size_t len_bytes = sizeof(text) - 1;
    struct pfs_attr attr;
    const int err = pfs_named_read(tree, data, "PG_VERSION", text, &len_bytes, &attr);

    *out = take_number(&digits);
    return err;
}

struct listing {
    struct pfs_tree *tree;
    struct pfs_path prefix; /* of this version's directory in a tablespace */
    uint32_t tablespace;
    pfs_pg_database_dir_cb *cb;
    void *ctx;
};

typedef int entry_cb(struct listing *l, uint64_t dir, const char *name,
                     const struct pfs_attr *attr);

static int each_entry(struct listing *l, uint64_t dir, entry_cb *cb)
{
    struct pfs_buf names;
    int err;

    pfs_buf_init(&names, LIST_BYTES);
    err = dir ? pfs_named_list(l->tree, dir, &names) : 0;
    for (size_t at = 0; !err && at < names.len; at += strlen((char *)names.data + at) + 1) {
        struct pfs_attr attr;

        err = pfs_named_find(l->tree, dir, (char *)names.data + at, &attr);
        if (!err && attr.ino)
            err = cb(l, dir, (char *)names.data + at, &attr);
    }
    pfs_buf_release(&names);
    return err == PFS_ENOTDIR ? 0 : err;
}

static int on_database(struct listing *l, uint64_t dir, const char *name,
                       const struct pfs_attr *attr)
{
    const struct pfs_pg_database_dir found = {l->tablespace, oid_of(name), attr->ino};

    (void)dir;
    return found.database && S_ISDIR(attr->mode) ? l->cb(l->ctx, &found) : 0;
}

static int on_version(struct listing *l, uint64_t dir, const char *name,
                      const struct pfs_attr *attr)
{
    (void)dir;
    if (strncmp(name, l->prefix.s, strlen(l->prefix.s)) != 0)
        return 0;
    return each_entry(l, attr->ino, on_database);
}

static int find_dir(struct pfs_tree *tree, uint64_t from, const char *path, uint64_t *out)
{
    struct pfs_attr attr = {0};
    int err = pfs_pg_find_path(tree, from, path, out);

    if (*out)
        err = pfs_tree_getattr(tree, *out, &attr);
    if (!S_ISDIR(attr.mode))
        *out = 0;
    return err == PFS_ENOTDIR ? 0 : err;
}

/* An absolute target begins with the volume's mount point, which isn't known here. So the leading
 * names are dropped one by one, until the rest is a directory of the branch. */
int pfs_pg_data_dir_follow(struct pfs_tree *tree, uint64_t dir, const char *name, uint64_t *out)
{
    char target[PFS_SYMLINK_MAX + 1];
    struct pfs_attr link;
    int err = find_dir(tree, dir, name, out);

    if (err || *out || (err = pfs_named_find(tree, dir, name, &link)) || !link.ino ||
        !S_ISLNK(link.mode) || (err = pfs_tree_readlink(tree, link.ino, target)))
        return err;
    if (*target != '/')
        return find_dir(tree, dir, target, out);
    for (const char *path = target; path && !*out && !err; path = strchr(path + 1, '/'))
        if (path[strspn(path, "/")]) /* a trailing slash isn't the branch's root */
            err = find_dir(tree, PFS_ROOT_INO, path, out);
    return err;
}

static int on_tablespace(struct listing *l, uint64_t dir, const char *name,
                         const struct pfs_attr *attr)
{
    uint64_t ino;
    const int err = pfs_pg_data_dir_follow(l->tree, dir, name, &ino);

    (void)attr;
    l->tablespace = oid_of(name);
    return err || !l->tablespace ? err : each_entry(l, ino, on_version);
}

int pfs_pg_data_dir_databases(struct pfs_tree *tree, uint64_t data, pfs_pg_database_dir_cb *cb,
                              void *ctx)
{
    struct listing l = {.tree = tree, .tablespace = DEFAULT_TABLESPACE, .cb = cb, .ctx = ctx};
    struct pfs_pg_database_dir global = {.tablespace = GLOBAL_TABLESPACE};
    uint64_t base, tablespaces;
    unsigned version;
    int err;

    if ((err = pfs_pg_data_dir_version(tree, data, &version)) ||
        (err = pfs_pg_find_path(tree, data, "global", &global.ino)) ||
        (err = pfs_pg_find_path(tree, data, "base", &base)) ||
        (err = pfs_pg_find_path(tree, data, "pg_tblspc", &tablespaces)) ||
        (global.ino && (err = cb(ctx, &global))) || (err = each_entry(&l, base, on_database)))
        return err;
    l.prefix = pfs_path("PG_%u_", version);
    return each_entry(&l, tablespaces, on_tablespace);
}
