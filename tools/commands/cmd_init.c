/* pagefs init, also called as mkfs.pagefs: creates a volume. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/cmd.h"
#include "base/amount.h"
#include "base/err.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/create_in_store.h"
#include "fs/layout/home.h"
#include "fs/volume/volume_dir.h"
#include "objstore/bucket_url.h"

/* Parse a page size, such as "8192", "8k" or "8KiB". */
static int take_page_size(void *out, const char *text)
{
    uint64_t n;

    if (pfs_size_parse(text, 1, &n))
        n = 0;
    if (n < PFS_PAGE_SIZE_MIN || n > PFS_PAGE_SIZE_MAX || (n & (n - 1)) != 0)
        return pfs_fail(PFS_EINVAL, "page size '%s': must be 4096, 8192, 16384, 32768 or 65536",
                        text);
    *(uint32_t *)out = (uint32_t)n;
    return 0;
}

static void say(const char *path, const struct pfs_volume_info *info, const struct pfs_catalog *c)
{
    printf("%s is a pagefs volume now\n", pfs_shown(path));
    printf("  uuid       %s\n", info->uuid_text);
    printf("  page size  %s\n", pfs_bytes(info->page_size).s);
    for (unsigned i = 0; i < c->n_branches; i++)
        printf("  branch     %s\n", c->branches[i].name);
    printf("Mount it with: mount -t pagefs %s DIRECTORY -o branch=main\n",
           pfs_shown(pfs_shell_word(path).s));
}

static int print_json(char **argv, const char *volume, const struct pfs_new_volume *how)
{
    return cmd_print_json(
        argv,
        json_pack("{s:o, s:i}", "volume", pfs_json_text(volume), "page_size", (int)how->page_size),
        false);
}

static int make(char **argv, const char *path, const struct pfs_new_volume *how, bool quiet)
{
    struct pfs_catalog catalog;
    struct pfs_volume_dir *volume_dir;

    /* Read the new volume back and print it, which proves that it can be read. */
    if (pfs_volume_dir_create(path, how->page_size) ||
        pfs_volume_dir_open(path, PFS_VOLUME_PEEK, 0, &volume_dir))
        return cmd_fail(argv, CMD_FAILED);
    if (pfs_volume_dir_catalog(volume_dir, &catalog)) {
        pfs_volume_dir_close(volume_dir);
        return cmd_fail(argv, CMD_FAILED);
    }
    if (!quiet)
        say(path, pfs_volume_dir_info(volume_dir), &catalog);
    pfs_catalog_release(&catalog);
    pfs_volume_dir_close(volume_dir);
    return CMD_OK;
}

/* Print how to mount the volume, without any keys. */
static void say_there(const char *url, const char *options)
{
    char *plain = pfs_home_plain_options(options), *rest = plain, *one;

    printf("%s is a pagefs volume now\n"
           "Mount it%s with: mount -t pagefs %s DIRECTORY -o branch=main",
           pfs_shown(url), pfs_cloud_of(url) != PFS_CLOUD_NONE ? " on any machine" : "",
           pfs_shown(pfs_shell_word(url).s));
    while ((one = strsep(&rest, ",")) != NULL)
        if (*one)
            printf(",store_%s", one);
    putchar('\n');
    free(plain);
}

static int make_there(char **argv, const char *given, const char *options,
                      const struct pfs_new_volume *how, bool quiet)
{
    char *url;
    int err = pfs_home_full_url(given, &url);

    if (err)
        return cmd_fail(argv, CMD_FAILED);
    err = pfs_create_in_store(url, options, how);
    if (!err && !quiet)
        say_there(url, options);
    free(url);
    return err ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const char *options = NULL;
    struct pfs_new_volume how = {.page_size = PFS_PAGE_SIZE_DEFAULT};
    bool quiet = false, json = false, ignored;
    const struct pfs_option table[] = {
        {"page-size", 'p', "N",
         "page size: 4096, 8192 (default), 16384, 32768, 65536, or 4k to 64k; it can't be changed "
         "later. Postgres has pages of 8k",
         .take = take_page_size, .ctx = &how.page_size},
        {"options", 'o', "OPTIONS",
         "options of the store: endpoint=URL,...; see pagefs-objstore(8)", .text = &options},
        {"keep-journal", 'k', NULL,
         "keep journal in object storage after layers have it: a second copy of history, from "
         "which `pagefs recover` can rebuild the volume. It takes the space of everything ever "
         "written, compressed",
         .flag = &how.keep_journal},
        CMD_JSON(&json),
        {"quiet", 'q', NULL, "print only errors", .flag = &quiet},
        {"verbose", 'v', .flag = &ignored}, /* mkfs(8) passes it on */
        {NULL, 'V', .version = true},       /* as for every mkfs(8) */
        {0},
    };
    int code = cmd_options_and_operands(cmd, argc, argv, table, 1, 1, CMD_NO_VOLUME);
    const char *path;

    if (code >= 0)
        return code;
    path = argv[optind];
    if (pfs_objstore_is_url(path))
        code = make_there(argv, path, options, &how, quiet || json);
    else if (options || how.keep_journal)
        code = cmd_usage_error(cmd, argv,
                               "-o and --keep-journal are only for volumes in object storage");
    else
        code = make(argv, path, &how, quiet || json);
    return code == CMD_OK && json ? print_json(argv, path, &how) : code;
}

const struct cmd cmd_init = {
    .name = "init",
    .summary = "create a volume (same as mkfs.pagefs)",
    .usage = "VOLUME [--page-size N] [-o OPTIONS] [--keep-journal] [--quiet]",
    .help = "Create a pagefs volume in the directory VOLUME, which is created if necessary\n"
            "and must be empty; or in object storage, if VOLUME is s3://BUCKET/PREFIX. It\n"
            "begins with one branch, main.\n"
            "Buckets of Azure and Google begin with az:// and gs://.\n",
    .asks_store = true,
    .run = run,
};
