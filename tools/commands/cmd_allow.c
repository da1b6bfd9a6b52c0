/* pagefs allow and unallow: what other users may do with branches. */
#include <grp.h>
#include <pwd.h>
#include <stdio.h>

#include "apps/cli/op_command.h"
#include "apps/cli/table.h"
#include "fs/volume/grants.h"

static int rights_or(json_t *request, const char *field, unsigned rights)
{
    if (json_object_get(request, field))
        return pfs_granted_parse(pfs_json_string(request, field), &rights);
    return json_object_set_new(request, field, json_string(pfs_granted_print(rights).s));
}

static int complete_allow(json_t *request)
{
    const char *who = json_string_value(json_object_get(request, "who"));

    if (!who)
        return 0;
    if (*who == '@' && !getgrnam(who + 1))
        return pfs_fail(PFS_EINVAL, "there is no group '%s'", who + 1);
    if (*who != '@' && !getpwnam(who))
        return pfs_fail(PFS_EINVAL, "there is no user '%s'; a group is written @%s", who, who);
    return rights_or(request, "give", PFS_GRANT_USUAL);
}

static int complete_unallow(json_t *request)
{
    return rights_or(request, "take", ~0u);
}

static void print_grants(const struct cmd_output *o)
{
    static const struct cmd_column columns[] = {
        {"WHO", cmd_table_text_of, "who"}, {"MAY", cmd_table_text_of, "rights"}, {0}};
    const json_t *grants = json_object_get(o->reply, "grants");

    cmd_table_list(grants, columns, o->script);
    if (!o->script && json_array_size(grants) == 0)
        puts("nothing is granted");
}

static const struct cmd allow = {
    .name = "allow",
    .summary = "let other users work with branches, or show who may",
    .usage = "[USER | @GROUP [RIGHT,...]]",
    .help = "Let a user, or the members of a group, work with branches wherever root has\n"
            "mounted the volume. They can never change the default branch or a protected one.\n"
            "By default they get all permissions except the last:\n"
            "\n"
            "  list     see branches, snapshots, sizes and times\n"
            "  create   make branches from any point\n"
            "  reset    reset and restore the branches that they have made\n"
            "  delete   delete these, or let them expire\n"
            "  start    start and stop Postgres on these\n"
            "  others   the same for branches that others have made\n",
    CMD_OP("allow", .operands = {"who", "give"}, .optional = 2, .table = true,
           .complete = complete_allow, .print = print_grants),
};

static const struct cmd unallow = {
    .name = "unallow",
    .summary = "revoke a user's permissions",
    .usage = "USER | @GROUP [RIGHT,...]",
    .help = "Revoke these permissions, or all of them. Branches and servers stay as they are.\n",
    CMD_OP("allow", .operands = {"who", "take"}, .optional = 1, .table = true,
           .complete = complete_unallow, .print = print_grants),
};

const struct cmd *const cmd_allow[] = {&allow, &unallow, NULL};
