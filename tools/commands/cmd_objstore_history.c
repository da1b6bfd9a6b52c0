/* pagefs objstore history: shows when a bucket with versioning was changed, to choose a time for
 * the option as_of=. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "base/array.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "objstore/bucket_url.h"
#include "objstore/cloud/s3_versions.h"
#include "objstore/crypt/key_secret.h"
#include "objstore/crypt/keyring_store.h"

#define PAUSE_NS (60 * PFS_NS_PER_S) /* a longer one ends a period */

enum change_kind { CREATED, REPLACED, DELETED, KINDS };

static const char *const kind_names[KINDS] = {"created", "replaced", "deleted"};

struct object_change {
    uint64_t time_ns;
    enum change_kind kind;
};

struct object_changes {
    struct object_change *at; /* heap */
    size_t n;
    char name[PFS_S3_KEY_SIZE]; /* of the last one's object */
};

static int note_version(void *ctx, const struct pfs_s3_version *v)
{
    struct object_changes *all = ctx;
    const bool has_newer = strcmp(all->name, v->name) == 0;

    if (has_newer && !v->is_deletion && all->at[all->n - 1].kind == CREATED)
        all->at[all->n - 1].kind = REPLACED;
    if (pfs_array_grow(&all->at, all->n, 1, sizeof(*all->at)))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    all->at[all->n++] =
        (struct object_change){v->info.modified_ns, v->is_deletion ? DELETED : CREATED};
    strcpy(all->name, v->name);
    return 0;
}

static int by_time(const void *a, const void *b)
{
    const struct object_change *x = a, *y = b;

    return (x->time_ns > y->time_ns) - (x->time_ns < y->time_ns);
}

/* Describe the period that begins at *next, and move that past it. */
static json_t *take_period(const struct object_changes *all, size_t *next)
{
    uint64_t counts[KINDS] = {0}, until_ns = all->at[*next].time_ns;
    json_t *period = json_object();

    pfs_json_set_text(period, "from", pfs_time(until_ns).s);
    for (; *next < all->n && all->at[*next].time_ns - until_ns <= PAUSE_NS; ++*next) {
        until_ns = all->at[*next].time_ns;
        counts[all->at[*next].kind]++;
    }
    pfs_json_set_text(period, "until", pfs_time(until_ns).s);
    for (unsigned kind = 0; kind < KINDS; kind++)
        pfs_json_set_uint(period, kind_names[kind], counts[kind]);
    return period;
}

static int find_periods(const char *url, const char *options, json_t *periods)
{
    struct object_changes all = {0};
    struct pfs_key_secret secret;
    struct pfs_objstore *store;
    int err = pfs_objstore_open_plain(url, options, &store, &secret);

    if (err)
        return err;
    pfs_key_secret_release(&secret);
    err = pfs_s3_list_versions(store, &(struct pfs_obj_call){0}, note_version, &all);
    if (!err && all.n > 0)
        qsort(all.at, all.n, sizeof(*all.at), by_time);
    for (size_t next = 0; !err && next < all.n;)
        json_array_append_new(periods, take_period(&all, &next));
    free(all.at);
    pfs_objstore_close(store);
    return err ? pfs_context(err, "%s", url) : 0;
}

static int print_periods(const json_t *periods)
{
    printf("%-24s  %-24s  %8s  %8s  %8s\n", "FROM", "UNTIL", "CREATED", "REPLACED", "DELETED");
    for (size_t i = 0; i < json_array_size(periods); i++) {
        const json_t *period = json_array_get(periods, i);

        printf("%s  %s", pfs_json_string(period, "from"), pfs_json_string(period, "until"));
        for (unsigned kind = 0; kind < KINDS; kind++)
            printf("  %8" PRIu64, pfs_json_uint(period, kind_names[kind]));
        putchar('\n');
    }
    return fflush(stdout) ? CMD_FAILED : CMD_OK;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const char *options = NULL;
    bool json = false;
    const struct pfs_option table[] = {
        {"options", 'o', "OPTIONS",
         "options of the store: endpoint=URL, region=, profile=, ... as for objstore check",
         .text = &options},
        CMD_JSON(&json),
        {0},
    };
    int err, code = cmd_options(cmd, argc, argv, table);
    json_t *doc, *periods;

    if (code >= 0)
        return code;
    if (argc - optind != 1)
        return cmd_usage_error(cmd, argv, "one store is needed: s3://BUCKET/PREFIX");
    doc = json_pack("{s:[]}", "periods");
    periods = json_object_get(doc, "periods");
    err = find_periods(argv[optind], options, periods);
    if (!err && pfs_cloud_of(argv[optind]) == PFS_CLOUD_AZURE)
        fputs("Azure doesn't record when a blob was deleted, so no deletions are shown\n", stderr);
    if (err)
        code = cmd_fail(argv, err == PFS_EINVAL ? CMD_USAGE : CMD_FAILED);
    else
        code = json ? cmd_print_json(argv, json_incref(doc), false) : print_periods(periods);
    json_decref(doc);
    return code;
}

const struct cmd cmd_objstore_history = {
    .name = "objstore history",
    .summary = "show when a bucket with versioning was changed",
    .usage = "[-j] [-o OPTIONS] STORE",
    .help = "List the periods in which objects in STORE were created, replaced or deleted, as\n"
            "far as its bucket still has their versions. A pause of a minute ends a period.\n"
            "With the store option as_of=TIME, other commands read STORE as it was then.\n",
    .exit_codes = "0 success, 1 the versions can't be listed, 2 wrong usage",
    .asks_store = true,
    .run = run,
};
