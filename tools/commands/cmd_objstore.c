/* pagefs objstore check: tests whether an object store has the properties that pagefs relies on. */
#include <stdio.h>

#include "apps/cli/cmd.h"
#include "base/err.h"
#include "base/human_text.h"
#include "objstore/probe.h"

/* checks: a JSON array, or NULL to print the results as they come. */
static void on_step(void *checks, const char *what, int err, const char *detail)
{
    if (checks) {
        json_array_append_new(
            checks, json_pack("{s:s, s:b, s:s}", "what", what, "ok", !err, "detail", detail));
        return;
    }
    printf("%-6s  %s\n", err ? "FAILED" : "ok", what);
    if (err)
        printf("        %s\n", pfs_shown(detail));
    fflush(stdout);
}

static int answer_json(char **argv, const char *url, int err, json_t *checks,
                       const struct pfs_obj_measured *m, const struct pfs_obj_stats *s)
{
    json_t *doc = json_pack(
        "{s:s, s:b, s:o, s:{s:f, s:f, s:f, s:f}, s:{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}}",
        "store", url, "usable", !err, "checks", checks, "measured", "put_ms", m->put_ms, "get_ms",
        m->get_ms, "put_mib_per_s", m->put_mib_s, "get_mib_per_s", m->get_mib_s, "requests", "put",
        (json_int_t)s->puts, "get", (json_int_t)s->gets, "head", (json_int_t)s->heads, "list",
        (json_int_t)s->lists, "delete", (json_int_t)s->deletes, "retries", (json_int_t)s->retries,
        "sent_bytes", (json_int_t)s->sent_bytes, "received_bytes", (json_int_t)s->received_bytes);
    int code = cmd_print_json(argv, doc, false);

    return err ? CMD_FAILED : code;
}

static int answer_text(const char *url, int err, const struct pfs_obj_measured *m,
                       const struct pfs_obj_stats *s)
{
    if (m->put_ms > 0) {
        printf("\n8 KiB   put in %.2f ms, read in %.2f ms (medians, one after another)\n",
               m->put_ms, m->get_ms);
        printf("8 MiB   put at %.0f MiB/s, read at %.0f MiB/s (eight at a time)\n", m->put_mib_s,
               m->get_mib_s);
    }
    if (s->retries)
        printf("retries %llu: the store, or the network, isn't always available\n",
               (unsigned long long)s->retries);
    printf("\n%s: %s\n", pfs_shown(url),
           err ? "pagefs can't use this store" : "pagefs can use this store");
    return err || fflush(stdout) ? CMD_FAILED : CMD_OK;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    json_t *checks = NULL;
    struct pfs_obj_measured measured = {0};
    struct pfs_obj_stats stats;
    struct pfs_objstore *store;
    const char *options = NULL;
    bool json = false, quick = false;
    const struct pfs_option table[] = {
        {"quick", 'q', NULL,
         "only check that an object can be put, read and removed, and that conditions on puts are "
         "honoured",
         .flag = &quick},
        {"options", 'o', "OPTIONS",
         "endpoint=URL, region=, account=, profile=, style=path|virtual, ca=FILE, timeout=, sse=, "
         "storage_class=, ... separated by commas; pagefs-objstore(8) has all, and credentials. "
         "Add "
         "key_file=FILE or passphrase_file=FILE if it is encrypted",
         .text = &options},
        CMD_JSON(&json),
        {0},
    };
    int err, code;

    code = cmd_options(cmd, argc, argv, table);
    if (code >= 0)
        return code;
    if (argc - optind != 1)
        return cmd_usage_error(
            cmd, argv, "one store is needed: s3://BUCKET/PREFIX (or az://, gs://), or a directory");
    err = pfs_objstore_open(argv[optind], options, &store);
    if (err)
        return cmd_fail(argv, err == PFS_EINVAL ? CMD_USAGE : CMD_FAILED);
    if (json)
        checks = json_array();
    err = pfs_objstore_check_plain(store, NULL);
    if (err == PFS_EPERM)
        on_step(checks, "it is not encrypted, or its key was given", err, pfs_err_message());
    else if (err)
        on_step(checks, "it can be reached, and accepts the credentials", err, pfs_err_message());
    else
        err = pfs_obj_probe(store, quick, on_step, checks, &measured);
    pfs_obj_stats(store, &stats);
    code = json ? answer_json(argv, argv[optind], err, checks, &measured, &stats)
                : answer_text(argv[optind], err, &measured, &stats);
    pfs_objstore_close(store);
    return code;
}

static const struct cmd cmd_objstore_check = {
    .name = "objstore check",
    .summary = "test an object store, and measure its speed",
    .usage = "[-jq] [-o OPTIONS] STORE",
    .help = "Put, read, list and remove objects in STORE, s3://BUCKET/PREFIX or a directory,\n"
            "also with eight threads that compete for one object. Check that each put appears\n"
            "as a whole and at once, that one of several conditional puts wins, and that\n"
            "lists are complete and sorted. Then measure the speed. The test objects are\n"
            "below .pagefs-check/ and are removed again.\n"
            "Buckets of Azure and Google begin with az:// and gs://.\n",
    .exit_codes = "0 pagefs can use the store, 1 it can't, or it can't be reached, 2 wrong usage",
    .asks_store = true,
    .run = run,
};

const struct cmd *const cmd_objstore[] = {&cmd_objstore_check, NULL};
