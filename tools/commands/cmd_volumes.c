/* pagefs volume: manages the volumes of pageservers that serve a whole prefix. */
#include <stdio.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/op_command.h"
#include "apps/cli/table.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "fs/client/client.h"
#include "objstore/objstore.h"

#define WHERE_HELP                                                                                 \
    "Name the pageservers by -V pagefs://HOSTS, or give the volume as pagefs://HOSTS/NAME.\n"

/* An operand pagefs://HOSTS/NAME stands for NAME -V pagefs://HOSTS. */
static int split_url(json_t *request)
{
    const char *name = pfs_json_string(request, "name");
    struct pfs_path hosts, rest;

    if (!pfs_served_is_url(name))
        return 0;
    hosts = pfs_served_url_hosts(name);
    rest = pfs_path("%s", name + strlen(hosts.s));
    if (*rest.s && rest.s[strlen(rest.s) - 1] == '/')
        rest.s[strlen(rest.s) - 1] = '\0';
    if (!*rest.s)
        return pfs_fail(PFS_EINVAL, "the volume's name is missing: %s/NAME", hosts.s);
    pfs_json_set_text(request, ".volume", hosts.s);
    pfs_json_set_text(request, "name", rest.s + 1);
    return 0;
}

/* --- list ------------------------------------------------------------------------------------- */

static int take_url(json_t *request)
{
    const char *url = pfs_arg_text(request, ".volume");

    /* What a store holds says more. */
    if (url && pfs_objstore_is_url(url) &&
        pfs_client_ask_new(url, json_pack("{s:s}", "op", "branch.names"), NULL) == PFS_ENOENT)
        return PFS_ENOENT;
    return url && !pfs_served_is_url(url)
               ? pfs_fail(PFS_EINVAL, "'%s' isn't the URL of pageservers, pagefs://HOSTS", url)
               : 0;
}

static void print_list(const struct cmd_output *o)
{
    static const struct cmd_column columns[] = {{"NAME", cmd_table_text_of, "name"},
                                                {"UUID", cmd_table_text_of, "uuid"},
                                                {"STATE", cmd_table_text_of, "state"},
                                                {"MADE", cmd_table_when_of, "created_ns"},
                                                {"DELETED", cmd_table_when_of, "deleted_ns"},
                                                {"PURGED", cmd_table_when_of, "purge_ns"},
                                                {0}};

    cmd_table_list(json_object_get(o->reply, "volumes"), columns, o->script);
}

static const struct cmd list = {
    .name = "volume list",
    .summary = "list the volumes that pageservers serve",
    .usage = "[pagefs://HOSTS] [--deleted] [--scan]",
    .help = "List the volumes below the prefix of these pageservers, if the certificate gives\n"
            "access to them. None of them is opened.\n",
    CMD_OP("volume.list", .operands = {".volume"}, .optional = 1,
           .options =
               {{"deleted", 'd', NULL, "also those that are deleted, and when they will be purged",
                 .field = "deleted"},
                {"scan", 's', NULL,
                 "first search the prefix for volumes that `pagefs init` or `pagefs backup "
                 "restore` has made. "
                 "Otherwise they are found when they are first named, or when a pageserver starts",
                 .field = "scan"}},
           .complete = take_url, .table = true, .print = print_list),
};

/* --- create ----------------------------------------------------------------------------------- */

static void add_url(const char *volume, json_t *reply)
{
    struct pfs_path url = pfs_path("%s", volume);

    if (pfs_served_is_url(volume) || pfs_served_dir_url(volume, url.s, sizeof(url.s)))
        pfs_json_set_text(
            reply, "url",
            pfs_path("%s/%s", pfs_served_url_hosts(url.s).s, pfs_json_string(reply, "name")).s);
}

static void print_created(const struct cmd_output *o)
{
    printf(pfs_json_bool(o->reply, "created") ? "Created volume %s, with the uuid %s.\n"
                                              : "The volume %s exists already, with the uuid %s.\n",
           pfs_shown(pfs_json_string(o->reply, "name")),
           pfs_shown(pfs_json_string(o->reply, "uuid")));
    printf("Mount it with: mount -t pagefs %s DIRECTORY -o branch=main\n",
           pfs_shown(pfs_json_string(o->reply, "url")));
}

static const struct cmd create = {
    .name = "volume create",
    .summary = "create a volume on pageservers",
    .usage = "NAME [--page-size N]",
    .help =
        "Create a volume with one branch, main. If it exists, nothing is changed; so this can\n"
        "be repeated after any failure. NAME has up to 63 letters, digits and ._-.\n" WHERE_HELP,
    CMD_OP("volume.create", .operands = {"name"},
           .options = {{"page-size", 'p', "N", "page size: 4k, 8k (default), 16k, 32k or 64k",
                        .field = "page_size"}},
           .complete = split_url, .then = add_url, .print = print_created),
};

/* --- delete, undelete ------------------------------------------------------------------------- */

static void print_deleted(const struct cmd_output *o)
{
    const char *state = pfs_json_string(o->reply, "state");
    const uint64_t purge_ns = pfs_json_uint(o->reply, "purge_ns");
    const unsigned fenced = (unsigned)pfs_json_uint(o->reply, "fenced");
    const json_t *address;
    size_t i;

    if (fenced)
        printf("Fenced the %s.\n",
               fenced == 1 ? "writer of one branch" : pfs_path("writers of %u branches", fenced).s);
    if (strcmp(state, "purged") == 0)
        puts("All its data is removed.");
    else if (strcmp(state, "deleted") == 0 && purge_ns > pfs_wall_ns())
        cmd_advise(stdout, "Until %s, this brings it back: pagefs volume undelete %s\n",
                   pfs_time(purge_ns).s, pfs_shown(pfs_json_string(o->request, "name")));
    else
        puts("Its data is being removed, and it can't be brought back.");
    if (*pfs_json_string(o->reply, "unpurged"))
        fprintf(stderr, "The pageservers will try again: %s\n",
                pfs_shown(pfs_json_string(o->reply, "unpurged")));
    if (*pfs_json_string(o->reply, "unfenced"))
        fprintf(stderr, "A mount may still write to it; repeat this command to stop that: %s\n",
                pfs_shown(pfs_json_string(o->reply, "unfenced")));
    json_array_foreach(json_object_get(o->reply, "unconfirmed"), i, address) {
        fprintf(stderr, "The pageserver %s didn't answer; it will learn of this from the store.\n",
                pfs_shown(json_is_string(address) ? json_string_value(address) : "?"));
    }
}

static const struct cmd delete_command = {
    .name = "volume delete",
    .summary = "delete a volume; this can be undone for a while",
    .usage = "NAME [--force] [--purge]",
    .help =
        "Delete a volume at once, without asking. Its data stays for as long as any history is\n"
        "kept (`pagefs retention`), and until then `pagefs volume undelete` brings it back.\n"
        "NAME may be its uuid.\n" WHERE_HELP,
    CMD_OP(
        "volume.delete", .operands = {"name"},
        .options = {{"force", 'f', NULL, "even if it is mounted writable; those mounts are fenced",
                     .field = "force"},
                    {"purge", 0, NULL,
                     "remove its data now. If it was deleted before, give its uuid",
                     .field = "purge"}},
        .complete = split_url, .says = "Deleted volume {name}.", .print = print_deleted),
};

static void print_undeleted(const struct cmd_output *o)
{
    cmd_advise(
        stdout,
        pfs_json_bool(o->reply, "undeleted")
            ? "The volume %s is back.\n"
            : "The volume %s isn't deleted; `pagefs volume list --deleted` shows those that are.\n",
        pfs_shown(pfs_json_string(o->reply, "name")));
}

static const struct cmd undelete = {
    .name = "volume undelete",
    .summary = "bring a deleted volume back",
    .usage = "NAME",
    .help = "Bring back the volume of this name that was deleted last, unless it is purged or its\n"
            "name is taken. NAME may be a uuid from `pagefs volume list --deleted`.\n" WHERE_HELP,
    CMD_OP("volume.undelete", .operands = {"name"}, .complete = split_url,
           .print = print_undeleted),
};

const struct cmd *const cmd_volumes[] = {&list, &create, &delete_command, &undelete, NULL};
