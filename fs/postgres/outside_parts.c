#include "fs/postgres/outside_parts.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/postgres/cluster_role.h"
#include "fs/postgres/pg_data_dir.h"
#include "fs/postgres/pg_state_files.h"
#include "fs/tree/named_files.h"

#define LIST_BYTES ((size_t)64 << 20)

struct cluster_search {
    struct pfs_tree *tree;
    struct pfs_pg_state_cluster *cluster;
    pfs_lsn lsn;
    const char *branch;
    struct pfs_pg_outside *out;
};

/* If the catalogs can't be read, the tablespace may have data. */
static bool tablespace_has_data(const struct cluster_search *s, const char *oid)
{
    struct pfs_pg_state_cluster *cluster = s->cluster;

    if (!cluster->has_read_names && pfs_pg_names_create(&cluster->wal, s->lsn, &cluster->names))
        cluster->names = NULL;
    cluster->has_read_names = true;
    return pfs_pg_names_may_use(cluster->names, (uint32_t)strtoul(oid, NULL, 10));
}

/* Examine the entry `name` of the directory `dir`, whose path in the data directory is `prefix`. */
static int check_part(const struct cluster_search *s, uint64_t dir, const char *prefix,
                      const char *name)
{
    char target[PFS_SYMLINK_MAX + 1];
    struct pfs_attr link;
    uint64_t part;
    int err = pfs_named_find(s->tree, dir, name, &link);

    if (err || !link.ino || !S_ISLNK(link.mode) || *s->out->text.s)
        return err;
    err = pfs_pg_data_dir_follow(s->tree, dir, name, &part);
    if (err || part)
        return err;
    s->out->has_links = true;
    if (strcmp(prefix, "pg_tblspc/") == 0 && !tablespace_has_data(s, name))
        return 0;
    err = pfs_tree_readlink(s->tree, link.ino, target);
    if (!err)
        s->out->text = pfs_path("%s%s of a cluster on branch %s leads to %s, which is outside the "
                                "volume",
                                prefix, name, s->branch, target);
    return err;
}

static int check_parts_in(const struct cluster_search *s, uint64_t data, const char *prefix)
{
    struct pfs_buf names;
    uint64_t dir;
    int err = pfs_pg_find_path(s->tree, data, prefix, &dir);

    pfs_buf_init(&names, LIST_BYTES);
    if (!err && dir)
        err = pfs_named_list(s->tree, dir, &names);
    for (size_t at = 0; !err && at < names.len; at += strlen((char *)names.data + at) + 1)
        if (strcmp((char *)names.data + at, "pgsql_tmp") != 0)
            err = check_part(s, dir, prefix, (char *)names.data + at);
    pfs_buf_release(&names);
    return err == PFS_ENOTDIR ? 0 : err;
}

static int check_cluster(const struct cluster_search *s, uint64_t data)
{
    /* The directories whose contents Postgres needs after a restart. */
    static const char *const parts[] = {"base",        "global",       "pg_commit_ts",
                                        "pg_logical",  "pg_multixact", "pg_replslot",
                                        "pg_twophase", "pg_wal",       "pg_xact"};
    int err = 0;

    for (size_t i = 0; i < sizeof(parts) / sizeof(*parts) && !err; i++)
        err = check_part(s, data, "", parts[i]);
    if (!err)
        err = check_parts_in(s, data, "base/");
    return err ? err : check_parts_in(s, data, "pg_tblspc/");
}

/* On a branch other than the default one, a copy's links are left over from its original. */
static int check_clusters(struct pfs_pg_state_files *files, const struct pfs_catalog *c,
                          const struct pfs_branch_ref *ref, struct pfs_pg_outside *out)
{
    const struct pfs_branch_role role = pfs_catalog_role(c, ref->id);
    int err = 0;

    for (size_t i = 0; i < files->clusters.n_slots && !err; i++) {
        const struct pfs_oid_slot *slot = &files->clusters.slots[i];
        const struct cluster_search s = {files->tree, slot->value, files->history.last, ref->name,
                                         out};
        unsigned flags = PFS_CLUSTER_IS_ORIGINAL;

        if (slot->value && ref->id != c->default_branch)
            err = pfs_cluster_role(files->tree, slot->key, &role, &flags);
        if (!err && slot->value && (flags & PFS_CLUSTER_IS_ORIGINAL))
            err = check_cluster(&s, slot->key);
    }
    return err;
}

static int check_branch(struct pfs_volume *vol, const struct pfs_catalog *c,
                        const struct pfs_branch_ref *ref, struct pfs_pg_outside *out)
{
    struct pfs_pg_state_files *files;
    struct pfs_store *view;
    pfs_lsn head;
    int err = pfs_volume_at(vol, ref->id, PFS_LSN_MAX, &view);

    if (err)
        return pfs_volume_unless_deleted(vol, ref->id, err);
    head = pfs_store_head(view);
    err = pfs_pg_state_files_create(&(struct pfs_history){vol, ref->id, head, head}, &files);
    if (!err)
        err = check_clusters(files, c, ref, out);
    pfs_pg_state_files_destroy(files);
    pfs_volume_put(vol, view);
    return err;
}

int pfs_pg_outside_find(struct pfs_volume *vol, bool all_branches, struct pfs_pg_outside *out)
{
    const struct pfs_catalog *c = pfs_volume_catalog(vol);
    int err = 0;

    *out = (struct pfs_pg_outside){0};
    for (unsigned i = 0; i < c->n_branches && !err && !*out->text.s; i++) {
        const struct pfs_branch_ref *ref = &c->branches[i];
        const bool may_have_original = *ref->name && ref->made && ref->purpose == PFS_FOR_USER;

        if (ref->id == c->default_branch || (all_branches && may_have_original))
            err = check_branch(vol, c, ref, out);
    }
    pfs_volume_catalog_put(vol, c);
    return err;
}
