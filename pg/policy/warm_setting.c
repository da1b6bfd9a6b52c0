#include "pg/policy/warm_setting.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/json.h"
#include "fs/client/client.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"

enum entry_state {
    UNUSABLE, /* it is another cluster's, or can't be read */
    EMPTY,
    OURS,
};

/* Read the catalog's entry for the branch. Unless it is unusable, *out names this cluster. */
static enum entry_state read_entry(const struct pfs_pg_cluster *c, const char *branch,
                                   struct pfs_warm_setting *out)
{
    enum entry_state state = UNUSABLE;
    struct pfs_path pgdata;
    json_t *reply;

    *out = (struct pfs_warm_setting){0};
    if (pfs_pg_cluster_pgdata(c, &pgdata) || strlen(pgdata.s) >= sizeof(out->pgdata))
        return UNUSABLE;
    if (pfs_client_ask_new(c->data, json_pack("{s:s, s:s}", "op", "branch.warm", "name", branch),
                           &reply))
        return UNUSABLE;
    if (!*pfs_json_string(reply, "warm_pgdata"))
        state = EMPTY;
    else if (strcmp(pfs_json_string(reply, "warm_pgdata"), pgdata.s) == 0)
        state = OURS;
    memcpy(out->pgdata, pgdata.s, strlen(pgdata.s));
    out->limit_bytes = pfs_json_uint(reply, "warm_bytes");
    json_decref(reply);
    return state;
}

static int write_entry(const struct pfs_pg_cluster *c, const char *branch, uint64_t limit_bytes)
{
    struct pfs_warm_setting entry;
    const enum entry_state state = read_entry(c, branch, &entry);
    int err;

    if (state == UNUSABLE || (state == OURS && entry.limit_bytes == limit_bytes))
        return 0;
    assert(*entry.pgdata == '/');
    err = pfs_client_ask_new(c->data,
                             json_pack("{s:s, s:s, s:s, s:I}", "op", "branch.set", "name", branch,
                                       "warm_pgdata", entry.pgdata, "warm_bytes",
                                       (json_int_t)limit_bytes),
                             NULL);
    return state == EMPTY && pfs_client_field_is_refused(err) ? 0 : err;
}

/* A copy inherits the file, which then names another branch. */
static uint64_t read_file(const struct pfs_pg_cluster *c, const char *branch)
{
    char name[256] = "";
    uint64_t limit_bytes = 0;
    FILE *f;

    if (pfs_pg_read_as_owner(c->data, PFS_PG_WARM_SETTING, &f))
        return 0;
    if (fscanf(f, "%" SCNu64 " %255[^\n]", &limit_bytes, name) != 2 || strcmp(name, branch) != 0)
        limit_bytes = 0;
    fclose(f);
    return limit_bytes;
}

static int write_file(const struct pfs_pg_cluster *c, const char *branch, uint64_t limit_bytes)
{
    if (!limit_bytes)
        return pfs_pg_remove_as_owner(c, PFS_PG_WARM_SETTING);
    if (limit_bytes == read_file(c, branch))
        return 0;
    return pfs_pg_replace_as_owner(c, PFS_PG_WARM_SETTING,
                                   pfs_path("%" PRIu64 " %s\n", limit_bytes, branch).s);
}

uint64_t pfs_pg_warm_limit(const struct pfs_pg_cluster *c, const char *branch)
{
    struct pfs_warm_setting entry;

    return read_entry(c, branch, &entry) == OURS ? entry.limit_bytes : read_file(c, branch);
}

/* The file comes first, since it shows that this machine writes the branch. */
int pfs_pg_warm_record(const struct pfs_pg_cluster *c, const char *branch, uint64_t limit_bytes)
{
    const int err = write_file(c, branch, limit_bytes);

    return err ? err : write_entry(c, branch, limit_bytes);
}
