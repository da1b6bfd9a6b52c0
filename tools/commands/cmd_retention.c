/* pagefs retention, settings and gc: set how much history is kept, and garbage-collect the rest. */
#include <stdio.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/op_command.h"
#include "apps/cli/table.h"
#include "base/err.h"
#include "base/human_text.h"
#include "base/settings.h"
#include "fs/client/locate.h"
#include "fs/volume/volume_settings.h"
#include "pg/copy/replica_renewal.h"

/* --- retention -------------------------------------------------------------------------------- */

/* sized: a size was given, so print it even if it means "no limit". */
static void say(const char *whose, uint64_t ns, uint64_t bytes, bool sized, const char *both_zero)
{
    printf("%s keeps ", whose);
    if (!ns && !bytes)
        printf("%s", both_zero);
    else if (!ns)
        printf("up to %s of history", pfs_bytes(bytes).s);
    else
        printf(ns < PFS_FOREVER_NS ? "%s of history" : "history %s", pfs_retention_span(ns).s);
    if (ns && bytes)
        printf(", but no more than %s", pfs_bytes(bytes).s);
    else if (ns && sized)
        printf(", however large it is");
    puts(".");
}

static void print_retention(const struct cmd_output *o)
{
    const char *name = pfs_json_string(o->request, "branch");

    say(pfs_path("%s%s", *name ? "Branch " : "The volume", name).s,
        pfs_json_uint(o->reply, "keep_ns"), pfs_json_uint(o->reply, "keep_bytes"),
        json_object_get(o->request, "keep_bytes") != NULL,
        *name ? "as much history as the volume"
              : "only the history that snapshots and branches need");
    if (json_is_false(json_object_get(o->reply, "keep_strict")))
        puts("If space runs short, the oldest history goes earlier.");
    if (!*name && pfs_json_bool(o->reply, "keep_journal"))
        puts("The whole journal is kept in object storage, and in backups.");
}

static const struct cmd retention = {
    .name = "retention",
    .summary = "show or change how much history is kept",
    .usage = "[--time SPAN] [--bytes SIZE] [--branch NAME] [--keep-journal | --drop-journal]",
    .help = "Show or change how much history is kept: every state within the last SPAN can be\n"
            "read, as long as that takes no more than SIZE. What snapshots and branches need\n"
            "is always kept. A new volume keeps 7 days, or less if space runs short. A\n"
            "retention that you set is strict: writes fail before any of it is given up.\n",
    CMD_OP(
        "keep",
        .options =
            {{"time", 't', "SPAN", "1h, 7d, 4w, forever, or 0: no history", .field = "keep_ns"},
             {"bytes", 0, "SIZE", "500M or 50G; none or 0 means no limit", .field = "keep_bytes",
              .refused_letter = 'b'},
             {"branch", 'B', "NAME", "only this branch; --time 0 --bytes none: as for the volume",
              .field = "branch"},
             {"keep-journal", 'K', NULL,
              "keep journal in object storage even after layers have it: a second copy of history, "
              "for `pagefs recover`. It takes as much space as everything ever written, compressed",
              .field = "keep_journal"},
             {"drop-journal", 0, NULL, "stop keeping it", .field = "keep_journal", .clears = true,
              .refused_letter = 'D'}},
        .print = print_retention),
};

/* --- settings --------------------------------------------------------------------------------- */

static int set_value(json_t *request, const struct pfs_metric *setting, const char *text)
{
    uint64_t value = 0;
    bool on = false;
    int err;

    if (setting->unit == PFS_UNIT_SWITCH)
        err = pfs_settings_switch(text, &on);
    else if (setting->unit == PFS_UNIT_NS)
        err = pfs_parse_span(text, &value);
    else if (setting->unit == PFS_UNIT_BYTES)
        err = pfs_parse_size(text, &value);
    else
        err = pfs_parse_count(text, &value);
    if (err)
        return err;
    return json_object_set_new(request, "value",
                               setting->unit == PFS_UNIT_SWITCH ? json_boolean(on)
                                                                : json_integer((json_int_t)value));
}

/* NAME=VALUE becomes the fields name and value. */
static int read_setting(json_t *request)
{
    const char *text = json_string_value(json_object_get(request, ".setting")), *equals;
    const struct pfs_metric *setting;
    char name[64];
    int err;

    /* The guides of 0.8 have users turn on these formats, which every volume has. */
    if (!text || strcmp(text, "delta_moves=yes") == 0 || strcmp(text, "sliced_layers=yes") == 0)
        return 0;
    equals = strchr(text, '=');
    if (!equals)
        return pfs_fail(PFS_EINVAL, "'%s' isn't NAME=VALUE", text);
    snprintf(name, sizeof(name), "%.*s", (int)(equals - text), text);
    err = pfs_volume_setting_find(name, &setting);
    if (!err)
        err = set_value(request, setting, equals + 1);
    return err ? err : json_object_set_new(request, "name", json_string(setting->name));
}

static void print_settings(const struct cmd_output *o)
{
    static const char *const titles[] = {"NAME", "VALUE", "MEANING", NULL};
    struct cmd_table t;

    cmd_table_init(&t, o->script, titles);
    for (const struct pfs_metric *m = pfs_volume_settings; m->name; m++) {
        const uint64_t value = pfs_json_uint(o->reply, m->name);

        cmd_table_text(&t, o->script ? m->name : pfs_volume_setting_label(m));
        if (m->unit == PFS_UNIT_SWITCH)
            cmd_table_text(&t, pfs_json_bool(o->reply, m->name) ? "yes" : "no");
        else if (m->unit == PFS_UNIT_NS && !o->script)
            cmd_table_text(&t, pfs_retention_span(value).s);
        else if (m->unit == PFS_UNIT_BYTES)
            cmd_table_bytes(&t, value);
        else
            cmd_table_number(&t, value);
        cmd_table_text(&t, m->help);
    }
    cmd_table_print(&t);
}

static const struct cmd settings = {
    .name = "settings",
    .summary = "show or change the settings of the volume",
    .usage = "[NAME=VALUE]",
    .help = "List the settings of the volume, or change one: keep_time=14d, keep_journal=yes.\n"
            "In JSON and with -H, keep_time is called keep_ns; both names are accepted.\n",
    CMD_OP("settings", .operands = {".setting"}, .optional = 1, .table = true,
           .complete = read_setting, .print = print_settings),
};

/* --- gc --------------------------------------------------------------------------------------- */

static void print_gc(const struct cmd_output *o)
{
    static const struct cmd_column columns[] = {
        {"BRANCH", cmd_table_text_of, "branch"},
        {"READABLE FROM", cmd_table_text_of, "horizon_before"},
        {"THEN", cmd_table_text_of, "horizon_after"},
        {">LAYERS", cmd_table_bytes_of, "layer_bytes"},
        {">RECLAIMED", cmd_table_bytes_of, "reclaimed_bytes"},
        {">PINS", cmd_table_number_of, "pins"},
        {"HELD BY", cmd_table_text_of, "why"},
        {0}};
    const json_t *branches = json_object_get(o->reply, "branches"), *name;
    const bool dry = pfs_json_bool(o->request, "dry_run");
    const char *lost_in = pfs_json_string(o->reply, "lost_in");
    const char *lost_snapshot = pfs_json_string(o->reply, "lost_snapshot");
    uint64_t reclaimed = 0;
    size_t i;

    cmd_table_list(branches, columns, o->script);
    if (*lost_in)
        cmd_advise(stderr,
                   "Files of branch %s have lost pages to damage. `pagefs check` names them, and a "
                   "backup may repair them: see DAMAGE in pagefs(7).\n",
                   pfs_shown(lost_in));
    if (*lost_snapshot)
        fprintf(stderr,
                "Files of snapshot %s have lost pages to damage. A backup may repair them: see "
                "DAMAGE in pagefs(7).\n",
                pfs_shown(lost_snapshot));
    if (o->script)
        return;
    for (i = 0; i < json_array_size(branches); i++)
        reclaimed += pfs_json_uint(json_array_get(branches, i), "reclaimed_bytes");
    json_array_foreach(json_object_get(o->reply, "expired"), i, name)
        printf("%s has expired%s\n", json_string_value(name), dry ? "" : " and was deleted");
    printf("%s %s\n", pfs_bytes(reclaimed).s, dry ? "would be reclaimed" : "reclaimed");
    if (dry && fflush(stdout) == 0)
        cmd_advise(
            stderr,
            "The reclaimed sizes are estimates. A large branch is only sampled, so its damage "
            "may go unseen; `pagefs check` reads everything.\n");
    if (pfs_json_uint(o->reply, "objects"))
        printf("%d objects that nothing referred to were removed from object storage\n",
               (int)pfs_json_uint(o->reply, "objects"));
}

/* A pageserver of the last release doesn't know the field, so it is sent only if it is needed. */
static int pass_consent(json_t *request)
{
    const char *given = pfs_json_string(request, ".ignore");

    if (*given)
        pfs_json_set_text(request, "ignore", given);
    return 0;
}

static int renew_replicas(const char *volume, const json_t *request)
{
    if (pfs_json_bool(request, "dry_run") || pfs_client_is_delegated(volume, NULL))
        return 0;
    return pfs_pg_replicas_renew_due(volume);
}

static const struct cmd gc = {
    .name = "gc",
    .summary = "free the space of history that is no longer kept",
    .usage = "[--dry-run] [--now] [--ignore damage]",
    .help = "Delete what has expired, and reclaim the space of all versions that no branch,\n"
            "no snapshot, no reader and no retention can reach. A mount does this regularly;\n"
            "this command does it at once, and prints for each branch since when its history\n"
            "can be read before and after, and what holds it back. First it renews the\n"
            "replicas on this machine that are due (see `pagefs pg renew --help`).\n"
            "A damaged block whose pages are still needed stays, so that a backup can repair\n"
            "it, and the command fails. With --ignore damage, those pages are given up.\n",
    CMD_OP("gc",
           .options = {{"dry-run", 'n', NULL, "only estimate the result", .field = "dry_run"},
                       {"now", 0, NULL,
                        "for a volume in object storage: also remove objects at once that other "
                        "readers of the volume may still need (default: after 10 minutes)",
                        .field = "now", .refused_letter = 'N'}},
           .obstacles = "damage", .table = true, .complete = pass_consent, .check = renew_replicas,
           .print = print_gc),
};

const struct cmd *const cmd_retention[] = {&retention, &settings, &gc, NULL};
