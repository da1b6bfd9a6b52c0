#include "tools/commands/backup_expire.h"

#include <inttypes.h>
#include <stdio.h>

#include "apps/cli/cmd.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/backup/prefix_backup.h"

struct expire_command {
    const struct cmd_expire_order *order;
    json_t *volumes; /* the reports of a prefix's volumes */
    bool has_failed;
};

/* --- reports ---------------------------------------------------------------------------------- */

static void print_generations(FILE *to, const char *what, const json_t *list, const char *verb)
{
    const json_t *g;

    for (size_t i = 0; (g = json_array_get(list, i)) != NULL; i++) {
        fprintf(to, "%s: generation %" PRIu64 " %s", what, pfs_json_uint(g, "number"), verb);
        if (json_object_get(g, "bytes"))
            fprintf(to, " (%s)", pfs_bytes(pfs_json_uint(g, "bytes")).s);
        fprintf(to, ": %s\n", pfs_json_string(g, "text"));
    }
}

static void print_notices(const char *what, const json_t *report)
{
    const json_t *notice;

    for (size_t i = 0; (notice = json_array_get(json_object_get(report, "notices"), i)); i++)
        fprintf(stderr, "%s: %s\n", what, json_string_value(notice));
}

void cmd_backup_tell_expiry(const char *what, const json_t *report, bool quiet)
{
    print_notices(what, report);
    if (quiet)
        return;
    fflush(stdout);
    print_generations(stderr, what, json_object_get(report, "expired"), "is removed");
    print_generations(stderr, what, json_object_get(report, "kept"), "stays");
    if (pfs_json_bool(report, "denied"))
        fprintf(stderr,
                "%s: these keys can't delete, so nothing expires until you run `pagefs backup "
                "expire` with others\n",
                what);
}

static void print_report(const struct cmd_expire_order *o, const char *what, const json_t *report)
{
    const uint64_t unfinished_bytes = pfs_json_uint(report, "unfinished_bytes");

    print_notices(what, report);
    if (o->json || o->quiet || json_object_size(report) == 0)
        return;
    print_generations(stdout, what, json_object_get(report, "expired"),
                      o->how.dry_run ? "would be removed" : "is removed");
    print_generations(stdout, what, json_object_get(report, "kept"), "stays");
    printf("%s: %s %s in all\n", what, pfs_bytes(pfs_json_uint(report, "bytes")).s,
           o->how.dry_run ? "would be freed" : "freed");
    if (unfinished_bytes)
        printf("%s: %s stay for a reader, or for an unfinished backup. If no backup is running, "
               "`pagefs backup expire --force` removes what that has left\n",
               what, pfs_bytes(unfinished_bytes).s);
}

/* --- the command ------------------------------------------------------------------------------ */

static void on_volume_expired(void *ctx, const char *name, int err, json_t *report)
{
    struct expire_command *c = ctx;

    if (err)
        (void)cmd_fail(c->order->argv, pfs_context(err, "volume %s", name));
    c->has_failed |= err != 0;
    if (!err || json_array_size(json_object_get(report, "expired")) > 0)
        print_report(c->order, pfs_path("volume %s", name).s, report);
    pfs_json_set_text(report, "name", name);
    pfs_json_set_bool(report, "failed", err != 0);
    json_array_append(c->volumes, report);
}

static int expire_prefix(struct expire_command *c, const struct pfs_expiry *how)
{
    struct pfs_registry *registry;
    int err = pfs_registry_open(c->order->url, c->order->options, NULL, &registry);

    if (err)
        return err;
    c->volumes = json_array();
    err = how->only ? pfs_prefix_remove_generation(registry, how)
                    : pfs_prefix_expire(registry, how, on_volume_expired, c);
    json_object_set_new(how->keep.report, "volumes", c->volumes);
    pfs_registry_close(registry);
    return err;
}

static int expire_one_volume(const struct cmd_expire_order *o, const struct pfs_expiry *how)
{
    struct pfs_objstore *store;
    int err = pfs_objstore_open(o->url, o->options, &store);

    if (err)
        return err;
    err = pfs_objstore_check_plain(store, NULL);
    if (!err && pfs_bundle_view_base(store) != store)
        err = pfs_fail(PFS_EINVAL, "%s is one generation: give the URL of its backup", o->url);
    if (!err)
        err = pfs_expire(store, how);
    pfs_objstore_close(store);
    return err;
}

int cmd_backup_expire(const struct cmd_expire_order *o)
{
    struct expire_command c = {.order = o};
    struct pfs_expiry how = o->how;
    json_t *report = how.keep.report = json_object();
    const int err = pfs_registry_is_at(o->url, o->options) ? expire_prefix(&c, &how)
                                                           : expire_one_volume(o, &how);
    int code = err ? cmd_fail(o->argv, CMD_FAILED) : c.has_failed ? CMD_FAILED : CMD_OK;

    if (!err || json_array_size(json_object_get(report, "expired")) > 0)
        print_report(o, pfs_path("%s", pfs_shown(o->url)).s, report);
    if (!err && o->json && cmd_print_json(o->argv, json_incref(report), false))
        code = CMD_FAILED;
    json_decref(report);
    return code;
}
