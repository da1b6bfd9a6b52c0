/* pagefs move: moves a volume that is in use between a directory, a store and a cluster. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "apps/cli/cmd.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "fs/client/mount_launch.h"
#include "pg/import/import.h"
#include "tools/move/move_note.h"
#include "tools/move/move_run.h"

static void print_boot_advice(const struct move *m)
{
    const char *dir = m->mount.dir.s;
    json_t *status = NULL;

    if (!m->mount.status || !pfs_is_mounted_at_boot(dir))
        return;
    if (m->is_mounted && pfs_client_ask_new(dir, json_pack("{s:s}", "op", "status"), &status) == 0)
        printf("Before the next boot, replace the line for %s in /etc/fstab by:\n    %s\n",
               pfs_shown(dir), pfs_fstab_line(move_mount_operand(&m->to), dir, status).s);
    else
        printf("Remove the line for %s from /etc/fstab.\n", pfs_shown(dir));
    json_decref(status);
}

static void print_next_steps(const struct move *m)
{
    if (m->is_mounted)
        printf("It is mounted on %s.\n", pfs_shown(m->mount.dir.s));
    else if (m->to.registry && !*m->to.served.s)
        printf("It is the cluster's volume %s now. If failover agents wait for it, they start "
               "Postgres.\n",
               m->to.entry.name);
    else if (m->mount.status)
        printf("To mount it on %s and start its servers, repeat this command.\n",
               pfs_shown(m->mount.dir.s));
    else
        printf("To use it: %s %s DIR\n", pfs_shell_word(pfs_mount_program().s).s,
               pfs_shown(pfs_shell_word(move_mount_operand(&m->to)).s));
    if (m->source.safekeepers.n > 0 && !m->to.registry &&
        (!m->to.store || m->from.registry || !m->is_mounted))
        puts("It has no safekeepers any more.");
    print_boot_advice(m);
    printf("Give backup jobs its new name.\n");
    if (m->from.registry)
        printf(
            "The old place can only be read now. To free its space: pagefs volume delete --purge "
            "-V %s %s\n",
            *m->from.served.s ? pfs_served_url_hosts(m->from.served.s).s : "pagefs://HOST",
            m->from.uuid);
    else
        printf("The old place can only be read now; remove %s when you no longer need it.\n",
               pfs_shown(m->from.name.s));
}

static void print_result(const struct move *m)
{
    if (m->was_moved) {
        printf("The volume is at %s already.\n", pfs_shown(m->to.name.s));
        return;
    }
    printf("Moved %s to %s: %s copied", pfs_shown(m->from.name.s), pfs_shown(m->to.name.s),
           pfs_bytes(m->bytes).s);
    if (m->pause_ns)
        printf(", %s of that in a pause of %.1f s", pfs_bytes(m->last_bytes).s,
               (double)m->pause_ns / 1e9);
    puts(".");
    print_next_steps(m);
}

static json_t *describe(const struct move *m)
{
    json_t *doc = json_object();

    pfs_json_set_text(doc, "source", m->from.name.s);
    pfs_json_set_text(doc, "destination", m->to.name.s);
    pfs_json_set_text(doc, "mountpoint", m->is_mounted ? m->mount.dir.s : "");
    pfs_json_set_uint(doc, "bytes_copied", m->bytes);
    pfs_json_set_uint(doc, "pause_bytes", m->last_bytes);
    pfs_json_set_uint(doc, "pause_ns", m->pause_ns);
    return doc;
}

static int open_and_run(struct move *m, char **operands, const char *options,
                        const char *from_options)
{
    /* A directory has no options, so -o can only be the source's. */
    const bool is_to_dir = !pfs_objstore_is_url(operands[1]) && !pfs_served_is_url(operands[1]);
    struct pfs_path begun;
    int err = move_place_open_source(move_note_find_source(operands[0], &begun).s,
                                     is_to_dir && !from_options ? options : from_options, &m->from);

    if (!err)
        err = move_place_open_destination(operands[1], is_to_dir ? NULL : options, m->from.uuid,
                                          &m->to);
    if (!err && *begun.s && strcmp(begun.s, m->to.name.s) != 0)
        err = pfs_fail(
            PFS_EINVAL,
            "nothing is mounted on %s, since a move to %s was interrupted. Repeat that move",
            operands[0], begun.s);
    return err ? err : move_run(m);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct move m = {.consent.names = MOVE_OBSTACLES};
    const char *options = NULL, *from_options = NULL;
    bool json = false, quiet = false;
    const struct pfs_option table[] = {
        {"options", 'o', "OPTIONS",
         "options of DESTINATION's store, such as endpoint=URL; of SOURCE's, if DESTINATION is a "
         "directory",
         .text = &options},
        {"from-options", 0, "OPTIONS", "those of SOURCE, unless its mount has recorded them",
         .text = &from_options},
        {"mount-options", 0, "OPTIONS", "further options for the new mount, such as local=DIR",
         .text = &m.mount_options},
        CMD_IGNORE(&m.consent),
        CMD_JSON(&json),
        {"quiet", 'q', NULL, "print no progress, and no result", .flag = &quiet},
        {0}};
    int err, code = cmd_options_and_operands(cmd, argc, argv, table, 2, 2,
                                             "two operands are needed: the volume, and where to");

    if (code >= 0)
        return code;
    m.quiet = quiet || json;
    err = open_and_run(&m, argv + optind, options, from_options);
    if (err && m.is_moved)
        err =
            pfs_context(err, "the volume has moved to %s, but isn't fully in service", m.to.name.s);
    code = err ? cmd_fail(argv, err == PFS_EINVAL ? CMD_USAGE : CMD_FAILED) : CMD_OK;
    if (m.is_moved && !m.quiet)
        print_result(&m);
    if (!err && json)
        code = cmd_print_json(argv, describe(&m), false);
    move_release(&m);
    return code;
}

const struct cmd cmd_move = {
    .name = "move",
    .summary = "move a volume between a directory, a bucket and a cluster",
    .usage = "SOURCE DESTINATION [OPTION...]",
    .help = "Move a volume with all its branches and history. SOURCE is its mount, directory\n"
            "or URL. DESTINATION is an empty directory, s3://BUCKET/PREFIX (or az://, gs://,\n"
            "file://), or a name in a cluster: s3://BUCKET/PREFIX/NAME leaves the start of\n"
            "Postgres to its failover agents, and pagefs://HOST/NAME is mounted here.\n"
            "\n"
            "The volume is copied while it is in use. Then its servers are stopped, the rest\n"
            "is copied, DESTINATION is mounted in its place, and they are started again. If\n"
            "other programs or machines use the volume, the command waits until you have\n"
            "stopped them. Afterwards SOURCE can only be read. After an interruption, repeat\n"
            "the command.\n",
    .asks_store = true,
    .takes_url = true,
    .run = run,
};
