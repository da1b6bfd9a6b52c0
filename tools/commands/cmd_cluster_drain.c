/* pagefs cluster drain and undrain: move the volumes away from a pageserver, and back. */
#include <stdio.h>

#include "apps/cli/op_command.h"
#include "base/json.h"
#include "tools/cmd_list.h"

/* Nobody has waited for those that don't answer. */
static void print_absent(const struct cmd_output *o)
{
    const json_t *all = json_object_get(o->reply, "pageservers");

    for (size_t i = 0; i < json_array_size(all); i++)
        if (!pfs_json_bool(json_array_get(all, i), "live"))
            printf("%s doesn't answer; it learns of this when it is back.\n",
                   pfs_json_string(json_array_get(all, i), "address"));
}

static const struct cmd drain = {
    .name = "cluster drain",
    .summary = "move all volumes away from a pageserver",
    .usage = "HOST[:PORT]",
    .help = "Move this pageserver's volumes to the other pageservers, and wait until that is\n"
            "done. Mounts continue without an error. It stays drained, even after a restart,\n"
            "and gets volumes only while no other pageserver answers.\n"
            "\n"
            "  pagefs cluster drain db1 -V pagefs://db1+db2\n",
    CMD_OP("pageserver.drain", .operands = {"host"}, .doing = "moving the volumes",
           .says = "Drained {address}.", .print = print_absent),
};

static const struct cmd undrain = {
    .name = "cluster undrain",
    .summary = "give a drained pageserver its volumes back",
    .usage = "HOST[:PORT]",
    .help = "Undo `pagefs cluster drain`, and wait until the other pageservers have given up\n"
            "the volumes that belong to this one.\n",
    CMD_OP("pageserver.undrain", .operands = {"host"}, .doing = "moving the volumes",
           .says = "{address} has its share of the volumes again.", .print = print_absent),
};

const struct cmd *const cmd_cluster_drain[] = {&drain, &undrain, NULL};
