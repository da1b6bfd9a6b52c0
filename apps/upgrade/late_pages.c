#include "apps/upgrade/late_pages.h"

#include <string.h>

#include "base/clock.h"
#include "base/json.h"
#include "fs/api/api.h"
#include "fs/client/client.h"

#define WAIT_MS        5000
#define BLOCK_BYTES    8192
#define SEGMENT_BLOCKS 131072

/* A transaction that has written holds the lock on its own id until it ends. */
#define WRITERS                                                                                    \
    "from pg_locks where locktype = 'transactionid' and mode = 'ExclusiveLock' and granted"

static int await_open_transactions(struct pfs_pg_session *s, bool *have_ended)
{
    const uint64_t until_ms = pfs_mono_ms() + WAIT_MS;
    struct pfs_path newest;
    int err = pfs_pg_sql(s, "select transactionid " WRITERS " order by age(transactionid) limit 1",
                         NULL, newest.s, sizeof(newest.s));

    *have_ended = !err && !*newest.s;
    while (!err && !*have_ended && pfs_mono_ms() < until_ms) {
        pfs_pg_pause();
        err = pfs_pg_sql(s, "select " WRITERS " and age(transactionid) >= age($1::xid)", newest.s,
                         NULL, 0);
        *have_ended = !err && pfs_pg_sql_rows(s) == 0;
    }
    /* This also flushes the commits that haven't waited for the disk. */
    return err ? err : pfs_pg_sql_run(s, "checkpoint", 0, NULL);
}

int pfs_pg_late_pages_baseline(const struct pfs_pg_deployment *d, struct pfs_path *point)
{
    struct pfs_pg_session *s = NULL;
    bool have_ended = true;
    json_t *reply = NULL;
    int err = d->server.pid ? pfs_pg_deployment_connect(d, &s) : 0;

    /* Otherwise all pages that are dirty now would count as late. */
    if (!err && s)
        err = pfs_pg_sql_run(s, "checkpoint", 0, NULL);
    if (!err)
        err = pfs_client_ask_new(
            d->place.volume, json_pack("{s:s, s:s}", "op", "resolve", "point", d->branch), &reply);
    if (!err && s)
        err = await_open_transactions(s, &have_ended);
    *point = have_ended ? pfs_path("%s@%s", d->branch, pfs_json_string(reply, "lsn"))
                        : (struct pfs_path){""};
    pfs_pg_sql_close(&s);
    json_decref(reply);
    return err;
}

/* Add the pages of one file in the diff, if its path ends like that of a table's main fork:
 * DATABASE/FILENODE, or DATABASE/FILENODE.SEGMENT. Any other such file only adds needless pages. */
static int add_file(json_t *tables, const json_t *file, uint64_t page_bytes)
{
    const char *path = pfs_json_string(file, "path"), *name = strrchr(path, '/');
    const char *slash = name ? memrchr(path, '/', (size_t)(name - path)) : NULL;
    unsigned database, filenode, segment = 0;
    char after = '.';
    const json_t *run;
    size_t i;

    if (!slash || sscanf(slash, "/%u/%u%c%u", &database, &filenode, &after, &segment) < 2 ||
        after != '.')
        return 0;
    const struct pfs_path key = pfs_path("%u/%u", database, filenode);
    const uint64_t base = (uint64_t)segment * SEGMENT_BLOCKS;

    if (!json_object_get(tables, key.s))
        json_object_set_new(tables, key.s, json_array());
    json_array_foreach(json_object_get(file, "pages"), i, run) {
        const uint64_t start = (uint64_t)json_integer_value(json_array_get(run, 0)) * page_bytes;
        const uint64_t end =
            (uint64_t)(json_integer_value(json_array_get(run, 1)) + 1) * page_bytes;

        if (json_array_append_new(json_object_get(tables, key.s),
                                  json_pack("[I, I]", (json_int_t)(base + start / BLOCK_BYTES),
                                            (json_int_t)(base + (end - 1) / BLOCK_BYTES))) != 0)
            return pfs_fail(PFS_ENOMEM, "out of memory");
    }
    return 0;
}

static int begin_files(void *files, json_t *answer, const char *key)
{
    (void)files, (void)answer, (void)key;
    return 0;
}

static int keep_file(void *files, json_t *file)
{
    return json_array_append_new(files, file) == 0 ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_pg_late_pages_find(const struct pfs_pg_deployment *d, const char *baseline, json_t **out)
{
    json_t *request =
        json_pack("{s:s, s:s, s:s, s:b}", "op", "diff", "a", baseline, "b", d->branch, "pages", 1);
    json_t *files = json_array(), *tables = json_object(), *reply = NULL;
    struct pfs_client *client = NULL;
    int err = pfs_client_open(d->place.volume, &client);

    if (!err)
        err = pfs_client_stream(client, request,
                                &(struct pfs_api_list){begin_files, keep_file, files}, &reply);
    /* The volume's page size may differ from Postgres'. */
    const json_t *totals = json_object_get(reply, "stat");
    const uint64_t n_pages = pfs_json_uint(totals, "pages");

    for (size_t i = 0; !err && n_pages > 0 && i < json_array_size(files); i++)
        err = add_file(tables, json_array_get(files, i), pfs_json_uint(totals, "bytes") / n_pages);
    *out = err ? NULL : json_incref(tables);
    pfs_client_close(client);
    json_decref(request);
    json_decref(reply);
    json_decref(files);
    json_decref(tables);
    return err;
}
