#include "tools/commands/backup_generations.h"

#include <inttypes.h>
#include <stdio.h>

#include "apps/cli/cmd.h"
#include "apps/cli/table.h"
#include "base/json.h"
#include "fs/backup/clone_lineage.h"
#include "fs/backup/prefix_backup.h"

#define NAMES_SHOWN 6

static json_t *last_of(const json_t *list)
{
    return json_array_size(list) ? json_array_get(list, json_array_size(list) - 1) : NULL;
}

static int describe_prefix(const char *url, const char *options, json_t *list)
{
    struct pfs_registry *registry;
    int err = pfs_registry_open(url, options, NULL, &registry);

    if (err)
        return err;
    err = pfs_generations_describe(pfs_registry_store(registry), list);
    pfs_json_set_bool(last_of(list), "current", true);
    pfs_registry_close(registry);
    return err;
}

/* An interrupted backup has stored the current state as a generation already. */
static int add_current(struct pfs_objstore *store, json_t *list)
{
    json_t *current;
    const int err = pfs_clone_describe(store, &current);

    if ((err == PFS_ENOENT || err == PFS_ECORRUPT) && last_of(list)) {
        fprintf(stderr, "the current state can't be read: %s\n", pfs_err_message());
        return 0;
    }
    if (err)
        return err;
    if (pfs_json_uint(last_of(list), "number") != pfs_json_uint(current, "number"))
        json_array_append(list, current);
    pfs_json_set_bool(last_of(list), "current", true);
    json_decref(current);
    return 0;
}

static int describe_volume(const char *url, const char *options, json_t *list)
{
    struct pfs_objstore *store;
    int err = pfs_objstore_open(url, options, &store);

    if (err)
        return err;
    err = pfs_generations_describe(store, list);
    if (!err)
        err = add_current(store, list);
    if (!err)
        err = pfs_generations_assess(store, list);
    pfs_objstore_close(store);
    return err;
}

static const char *const flags[] = {"damaged", "current", "held", "incomplete", "cold", NULL};

static void note_cell(struct cmd_table *t, const json_t *generation, const char *field)
{
    struct pfs_path text = {""};

    (void)field;
    for (const char *const *flag = flags; *flag; flag++)
        if (pfs_json_bool(generation, *flag))
            text = pfs_path("%s%s%s", text.s, *text.s ? ", " : "", *flag);
    if (*pfs_json_string(generation, "outside"))
        text = pfs_path("%s%slacks data outside the volume", text.s, *text.s ? ", " : "");
    cmd_table_text(t, *text.s ? text.s : NULL);
}

static void names_cell(struct cmd_table *t, const json_t *generation, const char *field)
{
    const json_t *names = json_object_get(generation, field);
    const size_t n = json_array_size(names);
    struct pfs_path text = {""};

    for (size_t i = 0; i < n && i < NAMES_SHOWN; i++)
        text =
            pfs_path("%s%s%s", text.s, i ? ", " : "", json_string_value(json_array_get(names, i)));
    if (n > NAMES_SHOWN)
        text = pfs_path("%s and %zu more", text.s, n - NAMES_SHOWN);
    cmd_table_text(t, text.s);
}

int cmd_generations_list(char **argv, const char *url, const char *options, bool json)
{
    const bool is_prefix = pfs_registry_is_at(url, options);
    const struct cmd_column columns[] = {{">GENERATION", cmd_table_number_of, "number"},
                                         {"STATE OF", cmd_table_when_of, "time_ns"},
                                         {"NOTE", note_cell, NULL},
                                         {"SOURCE", cmd_table_text_of, "source"},
                                         {is_prefix ? "VOLUMES" : "BRANCHES", names_cell, "names"},
                                         {0}};
    json_t *list = json_array(), *one;
    int code = CMD_OK;

    if (is_prefix ? describe_prefix(url, options, list) : describe_volume(url, options, list))
        code = cmd_fail(argv, CMD_FAILED);
    for (size_t i = 0; (one = json_array_get(list, i)) != NULL; i++)
        for (const char *const *flag = flags; *flag; flag++)
            pfs_json_set_bool(one, *flag, pfs_json_bool(one, *flag));
    if (!code && json)
        code = cmd_print_json(argv, json_pack("{s:O}", "generations", list), false);
    else if (!code && !last_of(list))
        puts("it has no generations; the next backup to it makes the first");
    else if (!code)
        cmd_table_list(list, columns, false);
    json_decref(list);
    return code;
}

void cmd_generations_tell_held(const char *url, uint64_t number)
{
    if (number)
        fprintf(stderr,
                "Generation %" PRIu64 " may have data that the source lacks, so it is held until "
                "you remove it: pagefs backup expire --generation %" PRIu64 " %s\n",
                number, number, pfs_shell_word(url).s);
}
