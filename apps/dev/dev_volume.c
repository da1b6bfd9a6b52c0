#include "apps/dev/dev_volume.h"

#include <assert.h>
#include <string.h>

#include "apps/dev/dev_json.h"
#include "base/array.h"
#include "fs/client/client.h"
#include "pg/scratch/scratch_databases.h"

#define NO_HISTORY_NS 1 /* 0 would mean the volume's retention */

/* --- sending ---------------------------------------------------------------------------------- */

/* Take the request, send it, and decode these fields of the reply into *out. */
static int ask(const struct dev_project *p, json_t *request, const struct pfs_json_field *fields,
               void *out)
{
    json_t *reply = NULL;
    int err;

    assert(dev_project_is_open(p));
    err = pfs_pg_capture_and_ask_new(p->place.volume, request, &reply);
    if (!err && fields)
        err = pfs_dev_json_read_reply(fields, reply, out);
    json_decref(reply);
    return err;
}

/* After an error the old catalog stays: an empty one would make every record look stale. */
static int refresh(struct dev_project *p)
{
    struct pfs_dev_catalog catalog;
    int err = pfs_pg_place_refresh(&p->place);

    if (!err)
        err = pfs_dev_catalog_decode(p->place.list, &catalog);
    if (err)
        return err;
    pfs_dev_catalog_release(&p->catalog);
    p->catalog = catalog;
    return dev_project_add_records(p);
}

/* Take a request that changes the volume, and send it. */
static int change(struct dev_project *p, json_t *request)
{
    const int err = ask(p, request, NULL, NULL);

    return err ? err : refresh(p);
}

int dev_volume_connect(struct dev_project *p)
{
    const int err = pfs_pg_place_open(p->volume.s, &p->place);

    return err ? err : pfs_dev_catalog_decode(p->place.list, &p->catalog);
}

int dev_volume_read_catalog(struct dev_project *p)
{
    json_t *reply = NULL;
    int err = pfs_client_ask_new(p->volume.s, json_pack("{s:s}", "op", "branch.list"), &reply);

    if (!err)
        err = pfs_dev_catalog_decode(reply, &p->catalog);
    json_decref(reply);
    return err;
}

/* --- branches --------------------------------------------------------------------------------- */

struct resolve_reply {
    char lsn[24];
};

static const struct pfs_json_field resolve_fields[] = {
    PFS_JSON_FIELD(struct resolve_reply, lsn),
    {0},
};

int dev_volume_lsn(const struct dev_project *p, const char *point, struct pfs_path *lsn)
{
    struct resolve_reply reply = {""};
    json_t *request = json_pack("{s:s, s:o}", "op", "resolve", "point", pfs_json_text(point));
    const int err = ask(p, request, resolve_fields, &reply);

    *lsn = pfs_path("%s", reply.lsn);
    return err;
}

int dev_volume_resolve(const struct dev_project *p, const char *point)
{
    return dev_volume_lsn(p, point, &(struct pfs_path){""});
}

int dev_volume_is_needed(const struct dev_project *p, const char *branch, bool *is_needed)
{
    json_t *request = json_pack("{s:s, s:s}", "op", "branch.lineage", "name", branch);
    json_t *reply = NULL;
    const int err = pfs_client_ask_new(p->place.volume, request, &reply);

    *is_needed = pfs_json_bool(reply, "needed"); /* absent if there is no such branch */
    json_decref(reply);
    return err;
}

int dev_volume_create(struct dev_project *p, const char *branch, const char *from,
                      uint64_t expires_ns)
{
    json_t *request = json_pack("{s:s}", "op", "branch.create");

    pfs_json_set_text(request, "name", branch);
    pfs_json_set_text(request, "from", from);
    if (expires_ns)
        pfs_json_set_uint(request, "expires_ns", expires_ns);
    return change(p, request);
}

struct reset_reply {
    char kept_as[PFS_REF_NAME_MAX + 1];
};

static const struct pfs_json_field reset_fields[] = {
    PFS_JSON_FIELD(struct reset_reply, kept_as),
    {0},
};

int dev_volume_reset(struct dev_project *p, const char *branch, const char *to, bool adopts,
                     struct pfs_path *kept)
{
    struct reset_reply reply = {""};
    json_t *request = json_pack("{s:s, s:s, s:o, s:b}", "op", "branch.reset", "name", branch, "to",
                                pfs_json_text(to), "adopt", adopts);
    const int err = ask(p, request, reset_fields, &reply);

    *kept = pfs_path("%s", reply.kept_as);
    return err ? err : refresh(p);
}

int dev_volume_rename(struct dev_project *p, const char *branch, const char *to)
{
    return change(p, json_pack("{s:s, s:s, s:s}", "op", "branch.rename", "name", branch, "to", to));
}

int dev_volume_delete(struct dev_project *p, const char *branch)
{
    return change(p, json_pack("{s:s, s:s}", "op", "branch.delete", "name", branch));
}

static json_t *request_to_set(const char *branch, const char *field, uint64_t value)
{
    return json_pack("{s:s, s:s, s:I}", "op", "branch.set", "name", branch, field,
                     (json_int_t)value);
}

int dev_volume_set_port(struct dev_project *p, const char *branch, unsigned port)
{
    return change(p, request_to_set(branch, "port", port));
}

int dev_volume_expire(struct dev_project *p, const char *branch, uint64_t time_ns)
{
    return change(p, request_to_set(branch, "expires_ns", time_ns));
}

int dev_volume_keep_no_history(struct dev_project *p, const char *branch)
{
    return change(p, request_to_set(branch, "keep_ns", NO_HISTORY_NS));
}

int dev_volume_retire(struct dev_project *p, const char *branch, uint64_t time_ns)
{
    json_t *request = request_to_set(branch, "expires_ns", time_ns);

    pfs_json_set_uint(request, "keep_ns", NO_HISTORY_NS);
    pfs_json_set_uint(request, "port", 0);
    return change(p, request);
}

/* --- history ---------------------------------------------------------------------------------- */

int dev_volume_snapshot(struct dev_project *p, const char *name, const char *of)
{
    return change(p, json_pack("{s:s, s:s, s:s}", "op", "snapshot.create", "name", name, "of", of));
}

int dev_volume_delete_snapshot(struct dev_project *p, const char *name)
{
    return change(p, json_pack("{s:s, s:s}", "op", "snapshot.delete", "name", name));
}

static int add_changes(const json_t *transaction, struct pfs_schema_changes *out)
{
    const json_t *all = json_object_get(transaction, "ddl"), *ddl;
    int err = 0;

    for (size_t i = 0; !err && (ddl = json_array_get(all, i)); i++) {
        const char *object = pfs_json_string(ddl, "object");
        struct pfs_schema_change change = {
            .time_ns = pfs_json_uint(transaction, "time_ns"),
            .is_creation = strcmp(pfs_json_string(ddl, "kind"), "create") == 0,
            .is_part = strcmp(object, "index") == 0 || strcmp(object, "sequence") == 0};

        if (strcmp(object, "database") == 0)
            continue;
        PFS_SET_TEXT(change.name, pfs_json_string(ddl, "name"));
        err = pfs_array_grow(&out->items, out->n, 1, sizeof(change));
        if (!err)
            out->items[out->n++] = change;
    }
    return err;
}

int dev_volume_schema_changes(const struct dev_project *p, const char *branch, const char *database,
                              uint64_t since_ns, uint64_t until_ns, struct pfs_schema_changes *out)
{
    json_t *request =
        json_pack("{s:s, s:s, s:s}", "op", "pg.log", "until", branch, "kinds", "create,alter,drop");
    json_t *reply = NULL;
    int err;

    *out = (struct pfs_schema_changes){0};
    pfs_json_set_uint(request, "since_ns", since_ns);
    pfs_json_set_uint(request, "until_ns", until_ns);
    if (*database)
        pfs_json_set_text(request, "database", database);
    err = pfs_client_ask_new(p->place.volume, request, &reply);
    const json_t *transactions = json_object_get(reply, "transactions");

    for (size_t i = 0; !err && i < json_array_size(transactions); i++)
        err = add_changes(json_array_get(transactions, i), out);
    json_decref(reply);
    return err;
}

static const struct pfs_json_field retention_fields[] = {
    PFS_JSON_FIELD(struct pfs_dev_retention, keep_ns),
    PFS_JSON_FIELD(struct pfs_dev_retention, keep_bytes),
    PFS_JSON_FIELD(struct pfs_dev_retention, keep_strict),
    {0},
};

int dev_volume_retention(const struct dev_project *p, struct pfs_dev_retention *out)
{
    return ask(p, json_pack("{s:s}", "op", "keep"), retention_fields, out);
}

int dev_volume_set_retention(struct dev_project *p, struct pfs_dev_retention r)
{
    json_t *request = pfs_json_fields_write(retention_fields, &r);

    pfs_json_set_text(request, "op", "keep");
    return change(p, request);
}

int dev_volume_collect(struct dev_project *p)
{
    return change(p, json_pack("{s:s}", "op", "gc"));
}
