#include "tools/commands/check_objects.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "apps/cli/cmd.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/progress.h"
#include "fs/registry/registry.h"
#include "fs/remote/home_place.h"
#include "fs/repair/object_check.h"

#define FAILED 8

struct report {
    json_t *faults; /* NULL: print them */
    struct pfs_progress progress;
};

static const char *const kinds[] = {
    [PFS_OBJECT_MISSING] = "missing", [PFS_OBJECT_DAMAGED] = "damaged",
    [PFS_OBJECT_LEAKED] = "leaked",   [PFS_OBJECT_INCOMPLETE] = "incomplete",
    [PFS_OBJECT_COLD] = "cold",
};

static void on_fault(void *ctx, enum pfs_object_fault fault, const char *name, const char *text)
{
    struct report *r = ctx;

    if (r->faults) {
        json_array_append_new(r->faults, json_pack("{s:s, s:s, s:s}", "object", name, "fault",
                                                   kinds[fault], "text", text));
        return;
    }
    pfs_progress_clear(&r->progress);
    printf("%s: %s: %s\n", pfs_shown(name), kinds[fault], pfs_shown(text));
    fflush(stdout);
}

static void on_progress(void *ctx, uint64_t done, uint64_t all)
{
    struct report *r = ctx;

    pfs_progress_count(&r->progress, done, all, "objects");
}

static int open_store(const char *volume, const char *options, struct pfs_objstore **out)
{
    struct pfs_home home;
    int err;

    if (pfs_objstore_is_url(volume))
        return pfs_objstore_open(volume, options, out);
    err = pfs_home_find(volume, &home);
    if (err == PFS_ENOENT)
        return pfs_fail(PFS_EINVAL, "%s is a volume in a directory, and has no objects", volume);
    if (err)
        return err;
    err = pfs_home_open_store(volume, &home, options, NULL, out);
    pfs_home_release(&home);
    return err;
}

static json_t *summarize(const char *url, const struct pfs_object_check_result *x, json_t *faults,
                         int code)
{
    json_t *doc;

    if (!faults) {
        printf("%s: %" PRIu64 " objects, %s: %" PRIu64 " missing, %" PRIu64 " damaged, %" PRIu64
               " repaired; %" PRIu64 " that nothing refers to (%s)\n",
               pfs_shown(url), x->objects, pfs_bytes(x->bytes).s, x->missing, x->damaged,
               x->repaired, x->leaked, pfs_bytes(x->leaked_bytes).s);
        return NULL;
    }
    doc = json_pack("{s:s, s:i, s:o}", "store", url, "exit_code", code, "faults", faults);
    pfs_json_set_uint(doc, "objects", x->objects);
    pfs_json_set_uint(doc, "bytes", x->bytes);
    pfs_json_set_uint(doc, "missing", x->missing);
    pfs_json_set_uint(doc, "damaged", x->damaged);
    pfs_json_set_uint(doc, "repaired", x->repaired);
    pfs_json_set_uint(doc, "leaked", x->leaked);
    pfs_json_set_uint(doc, "leaked_bytes", x->leaked_bytes);
    return doc;
}

static int check_for(char **argv, const char *volume, const char *options,
                     enum pfs_check_purpose purpose, bool repair, struct pfs_object_check_result *x,
                     json_t **doc)
{
    struct report report = {.faults = doc ? json_array() : NULL};
    struct pfs_object_check how = {.purpose = purpose,
                                   .read_all = true,
                                   .repairs = repair,
                                   .fault = on_fault,
                                   .progress = on_progress,
                                   .ctx = &report};
    struct pfs_objstore *store;
    json_t *summary;
    int code, err;

    pfs_progress_start(&report.progress, !doc);
    if (open_store(volume, options, &store)) {
        json_decref(report.faults);
        return cmd_fail(argv, FAILED);
    }
    err =
        repair && !pfs_objstore_is_url(volume) ? pfs_io_posix_create(volume, &how.repair_from) : 0;
    if (!err)
        err = pfs_check_objects(store, &how, x);
    if (how.repair_from)
        how.repair_from->ops->destroy(how.repair_from);
    pfs_progress_clear(&report.progress);
    if (err) {
        json_decref(report.faults);
        code = cmd_fail(argv, FAILED);
    } else {
        const bool is_faulty = x->missing + x->damaged > x->repaired || x->unusable;

        code = is_faulty || x->lacks_data || *x->outside ? CMD_OBJECTS_DAMAGED : 0;
        summary = summarize(store->url, x, report.faults, code);
        if (doc)
            *doc = summary;
    }
    pfs_objstore_close(store);
    return code;
}

int cmd_check_objects(char **argv, const char *volume, const char *options, bool repair,
                      json_t **doc)
{
    struct pfs_object_check_result found;

    return check_for(argv, volume, options, PFS_CHECK_STATE, repair, &found, doc);
}

static void advise_on_backup(const char *url, const struct pfs_object_check_result *x)
{
    if (x->lacks_data)
        fprintf(stderr,
                "%s: this state was made when its source had lost pages. An earlier generation may "
                "have them: see DAMAGE in pagefs(7).\n",
                pfs_shown(url));
    if (*x->outside)
        fprintf(stderr, "%s is incomplete: %s.\n", pfs_shown(url), pfs_shown(x->outside));
    if (x->cold_to)
        fprintf(stderr,
                "%s: generations %" PRIu64 " to %" PRIu64 " weren't verified in full, since they "
                "have objects in cold storage.\n",
                pfs_shown(url), x->cold_from, x->cold_to);
    if (x->unusable_earlier)
        fputs("An earlier generation stays damaged if the source no longer has those objects. Let "
              "it expire, or remove it with `pagefs backup expire --generation N STORE`.\n",
              stderr);
    if (x->is_unmarked)
        fputs("The damage couldn't be recorded there. Remove the damaged objects and back up "
              "again, or back up to an empty location.\n",
              stderr);
    else if (x->unusable || x->unusable_earlier)
        fputs("Back up again: that sends these objects anew.\n", stderr);
}

int cmd_verify_backup(char **argv, const char *url, const char *options, json_t **doc)
{
    struct pfs_object_check_result found = {0};
    const int code = check_for(argv, url, options, PFS_CHECK_TO_VERIFY, false, &found, doc);

    if (code == FAILED)
        return code;
    advise_on_backup(url, &found);
    if (doc) {
        pfs_json_set_uint(*doc, "generations", found.generations);
        pfs_json_set_uint(*doc, "cold", found.cold);
        pfs_json_set_bool(*doc, "incomplete", found.lacks_data || *found.outside);
    }
    return code;
}

static int check_prefix(char **argv, const char *url, const char *options, cmd_check_fn *check,
                        void *ctx, json_t **doc)
{
    struct pfs_registry_entry *all = NULL;
    struct pfs_registry *registry = NULL;
    json_t *volumes = json_array();
    unsigned n = 0;
    int code = 0;

    if (pfs_registry_open(url, options, NULL, &registry) || pfs_registry_list(registry, &all, &n))
        code = cmd_fail(argv, FAILED);
    for (unsigned i = 0; i < n; i++) {
        json_t *one = NULL;

        if (all[i].state != PFS_REGISTRY_LIVE && all[i].state != PFS_REGISTRY_DELETED)
            continue;
        code |= check(ctx, pfs_registry_place(registry, &all[i]).s, doc ? &one : NULL);
        fflush(stdout);
        if (!one)
            one = json_pack("{s:i}", "exit_code", FAILED);
        pfs_json_set_text(one, "name", all[i].name);
        json_array_append_new(volumes, one);
    }
    if (doc)
        *doc = json_pack("{s:s, s:O, s:i}", "prefix", url, "volumes", volumes, "exit_code", code);
    json_decref(volumes);
    free(all);
    pfs_registry_close(registry);
    return code;
}

int cmd_check_each(char **argv, const char *volume, const char *options, bool json,
                   cmd_check_fn *check, void *ctx)
{
    json_t *doc = NULL, **wanted = json ? &doc : NULL;
    const int code = pfs_registry_is_at(volume, options)
                         ? check_prefix(argv, volume, options, check, ctx, wanted)
                         : check(ctx, volume, wanted);

    return doc && cmd_print_json(argv, doc, false) ? code | FAILED : code;
}
