/* pagefs sync: waits until object storage has all that was written. */
#include "apps/cli/op_command.h"

const struct cmd cmd_sync = {
    .name = "sync",
    .summary = "wait until object storage has all that was written",
    .usage = "[VOLUME] [--branch NAME]",
    .help = "Return when object storage has all that was written before, so that it survives\n"
            "the loss of this machine. Writing goes on meanwhile. The command waits as long as\n"
            "the upload makes progress, and fails when the store refuses, or has taken nothing\n"
            "for a minute (mount option store_timeout).\n",
    CMD_OP("sync", .operands = {".volume"}, .optional = 1,
           .options = {{"branch", 'b', "NAME", "wait only for this branch", .field = "branch"}},
           .says = "Uploaded to {url}."),
};
