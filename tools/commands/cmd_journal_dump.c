/* pagefs journal dump: prints the records of a branch's journal, one per line. It only reads the
 * files, so it also works on mounted volumes, and on volumes that can't be opened. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "apps/cli/target.h"
#include "base/err.h"
#include "base/human_text.h"
#include "base/notice.h"
#include "fs/store/manifest.h"
#include "fs/volume/volume_dir.h"
#include "tools/commands/journal_print.h"
#include "wal/reader.h"

#define DUMP_DAMAGED 4 /* exit code, as for `pagefs check` */

struct dump {
    char **argv;
    const char *path, *branch;
    struct cmd_journal_form form;
    bool given_from;
    pfs_lsn from, to;
    uint64_t limit; /* number of records */

    struct pfs_io *io;
    char dir[64], journal[80];
    struct pfs_segment_id id;
    bool mounted;
    pfs_lsn flushed; /* everything below is in layers; 0: not known */
    uint64_t n_printed;
};

static int parse_lsn(const char *option, const char *text, pfs_lsn *out)
{
    if (text && pfs_lsn_parse(text, out))
        return pfs_fail(PFS_EINVAL, "%s %s: an LSN looks like 0/16B3748", option, text);
    return 0;
}

static int take_limit(void *limit, const char *text)
{
    return pfs_parse_count(text, limit)
               ? pfs_fail(PFS_EINVAL, "--limit %s: must be a number of records", text)
               : 0;
}

/* Find the first segment of the journal, ignoring those kept for reuse. The journal is the run of
 * adjacent segments that contains the LSN up to which everything is in layers. If the manifest with
 * this LSN can't be read, begin with the oldest segment. */
static pfs_lsn oldest(const struct dump *d, const pfs_lsn *starts, unsigned n)
{
    unsigned at = 0;

    while (at + 1 < n && starts[at] < pfs_segment_start(&d->id, d->flushed))
        at++;
    while (d->flushed && at > 0 && starts[at - 1] + pfs_segment_size(&d->id) == starts[at])
        at--;
    return starts[at];
}

/* Find where to start reading. Records below d->from are skipped later. */
static int find_start(struct dump *d, pfs_lsn *out)
{
    struct pfs_manifest manifest;
    pfs_lsn *starts;
    bool there = false;
    unsigned n;
    int err = pfs_segment_list(d->io, d->journal, &d->id, &starts, &n);

    if (err)
        return err;
    if (pfs_manifest_read(d->io, d->dir, &manifest) == 0) {
        d->flushed = manifest.flushed;
        pfs_manifest_release(&manifest);
    }
    *out = pfs_segment_start(&d->id, d->from);
    for (unsigned i = 0; i < n; i++)
        there |= starts[i] == *out;
    if (n == 0)
        err = pfs_fail(PFS_ECORRUPT, "%s/%s: there is no segment", d->path, d->journal);
    else if (!d->given_from)
        *out = oldest(d, starts, n);
    else if (!there)
        err = pfs_fail(PFS_ENOENT, "%s/%s: no segment holds LSN %s; the oldest begins at %s",
                       d->path, d->journal, pfs_lsn_print(d->from).s, pfs_lsn_print(starts[0]).s);
    free(starts);
    return err;
}

/* Print why the output ended. Returns the exit code. */
static int say_end(const struct dump *d, const char *end, pfs_lsn lsn, const char *why, int code)
{
    if (d->form.json) {
        json_t *j = json_pack("{s:s, s:s, s:s, s:I}", "end", end, "lsn", pfs_lsn_print(lsn).s,
                              "why", why, "records", (json_int_t)d->n_printed);

        return cmd_print_json(d->argv, j, true) ? CMD_FAILED : code;
    }
    printf("-- %s at LSN %s after %" PRIu64 " record%s: %s\n", end, pfs_lsn_print(lsn).s,
           d->n_printed, d->n_printed == 1 ? "" : "s", why);
    return code;
}

/* No valid record follows. The error message says why. */
static int judge_end(const struct dump *d, struct pfs_reader *reader)
{
    pfs_lsn end = pfs_reader_position(reader);
    char why[512];
    int err;

    if (end < d->flushed) {
        snprintf(why, sizeof(why), "%s; everything below LSN %s is in layers: --from %s continues",
                 pfs_err_message(), pfs_lsn_print(d->flushed).s, pfs_lsn_print(d->flushed).s);
        return say_end(d, "gap", end, why, CMD_OK);
    }
    if (d->mounted)
        return say_end(d, "end", end, "the volume is mounted, and more may follow", CMD_OK);
    err = pfs_reader_check_tail(reader);
    if (err == PFS_ECORRUPT)
        return say_end(d, "damage", end, pfs_err_message(), DUMP_DAMAGED);
    if (err)
        return cmd_fail(d->argv, CMD_FAILED);
    return say_end(d, "end", end, "nothing after this was ever durable", CMD_OK);
}

static int print_records(struct dump *d, struct pfs_reader *reader)
{
    struct pfs_entry *entries;
    struct pfs_record rec;
    int err;

    cmd_journal_print_head(&d->form);
    while ((err = pfs_reader_next(reader, &rec, &entries)) == 0) {
        if (rec.lsn >= d->to)
            return say_end(d, "stopped", rec.lsn, "--to was reached", CMD_OK);
        if (rec.lsn < d->from)
            continue;
        if (d->n_printed == d->limit)
            return say_end(d, "stopped", rec.lsn, "--limit was reached", CMD_OK);
        cmd_journal_print(&d->form, &rec, entries);
        d->n_printed++;
        if (ferror(stdout))
            return CMD_OK; /* main() reports the error */
    }
    if (err == PFS_ETORN)
        return judge_end(d, reader);
    if (err == PFS_ECORRUPT)
        return say_end(d, "damage", pfs_reader_position(reader), pfs_err_message(), DUMP_DAMAGED);
    return cmd_fail(d->argv, CMD_FAILED);
}

static int dump(struct dump *d)
{
    struct pfs_reader *reader;
    pfs_lsn start = 0;
    int code, err = find_start(d, &start);

    if (!err)
        err = pfs_reader_create(d->io, d->journal, &d->id, start, 0, &reader);
    if (err)
        return cmd_fail(d->argv, err == PFS_ECORRUPT ? DUMP_DAMAGED : CMD_FAILED);
    code = print_records(d, reader);
    pfs_reader_destroy(reader);
    return code;
}

/* The name is borrowed from the catalog. */
static const char *default_name(const struct pfs_catalog *c)
{
    return pfs_catalog_branch(c, c->default_branch)->name;
}

static int dump_branch(struct dump *d, struct pfs_volume_dir *volume_dir)
{
    const struct pfs_branch_ref *branch;
    struct pfs_store_config config;
    struct pfs_catalog catalog;
    char holder[512];
    int err = pfs_volume_dir_catalog(volume_dir, &catalog);

    if (err)
        return cmd_fail(d->argv, CMD_FAILED);
    if (!d->branch)
        d->branch = default_name(&catalog);
    err = pfs_catalog_get_branch(&catalog, d->branch, &branch);
    if (!err && !branch->made)
        err = pfs_fail(PFS_ENOENT, "branch '%s' has no journal: it was never opened", d->branch);
    if (err) {
        pfs_catalog_release(&catalog);
        pfs_context(err, "%s", d->path);
        return cmd_fail(d->argv, CMD_FAILED);
    }
    pfs_volume_dir_store_config(volume_dir, branch, &config, d->dir);
    d->branch = NULL; /* it belonged to the catalog */
    pfs_catalog_release(&catalog);
    snprintf(d->journal, sizeof(d->journal), "%s/journal", d->dir);
    memcpy(d->id.uuid, config.uuid, sizeof(d->id.uuid));
    d->id.branch = config.branch_id;
    d->id.size = config.segment_bytes;
    d->io = config.io;
    d->mounted = pfs_volume_dir_holder(volume_dir, holder, sizeof(holder)) == 0;
    return dump(d);
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct dump d = {.argv = argv, .to = PFS_LSN_MAX, .limit = UINT64_MAX};
    const char *from = NULL, *to = NULL;
    const struct pfs_option options[] = {
        CMD_VOLUME(&d.path),
        {"branch", 'b', "NAME", "this branch (default: the default one)", .text = &d.branch},
        {"from", 'f', "LSN", "from the first record at or past LSN on (default: the oldest)",
         .text = &from},
        {"to", 't', "LSN", "records that begin before LSN", .text = &to},
        {"limit", 'l', "N", "at most N records", .take = take_limit, .ctx = &d.limit},
        {"json", 'j', NULL, "print one JSON object per line; the last one says how it ended",
         .flag = &d.form.json},
        {"entries", 'e', NULL,
         "print the keys that each record writes: P a page, I an inode, D a directory entry, X an "
         "extended attribute, O an orphan, M a mark: of time, or of a postmaster.pid",
         .flag = &d.form.entries},
        {0},
    };
    int code = cmd_options(cmd, argc, argv, options);
    struct pfs_volume_dir *volume_dir;

    if (code < 0 && (parse_lsn("--from", from, &d.from) || parse_lsn("--to", to, &d.to)))
        code = cmd_usage_error(cmd, argv, "%s", pfs_err_message());
    if (code < 0)
        code = cmd_volume(cmd, argc, argv, d.path, &d.path);
    if (code >= 0)
        return code;
    d.given_from = from != NULL;
    /* Finding a project's branch mounts it, which would change the journal or fail on its
     * damage. */
    if (!d.branch && cmd_project_of(d.path))
        pfs_notice("this is the journal of the project's import; --branch names another");
    if (pfs_volume_dir_open(d.path, PFS_VOLUME_PEEK, 0, &volume_dir))
        return cmd_fail(argv, CMD_FAILED);
    code = dump_branch(&d, volume_dir);
    pfs_volume_dir_close(volume_dir);
    return code;
}

const struct cmd cmd_journal_dump = {
    .name = "journal dump",
    .summary = "print the records of a branch's journal, one per line",
    .usage = "[VOLUME] [--branch NAME] [--from LSN] [--to LSN] [--limit N]\n"
             "                           [--entries] [--json]",
    .help = "Print the journal's records, oldest first, even while the volume is mounted.\n"
            "Records that are in layers are shown only until their segments are reused.\n",
    .exit_codes = "0 printed, 1 not available, 2 wrong usage, 4 the journal is damaged",
    .run = run,
};
