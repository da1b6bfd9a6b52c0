/* pagefs db run and db rehearse: create a database for the duration of one command. The database
 * has an expiry time, which is renewed while the command runs, so that it is deleted even if this
 * process is killed or its machine is lost. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "apps/gateway/commands/cmd_db.h"
#include "apps/gateway/commands/gateway_client.h"
#include "apps/rehearse/commands/rehearsal_command.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/path.h"
#include "base/textfile.h"
#include "base/timetext.h"

#define LEASE_NS (15 * 60 * PFS_NS_PER_S)
#define RENEWALS 5 /* within one lease */

#define AUTHORITIES_MAX ((size_t)16 << 20)

/* --- the environment -------------------------------------------------------------------------- */

/* Temporary files, which last as long as the command. */
struct authority_files {
    unsigned n;
    struct pfs_path paths[2];
};

/* Write certificates to the next of these, and set *path to it. */
static int write_authorities(struct authority_files *files, const char *a, const char *b,
                             struct pfs_path *path)
{
    const char *dir = getenv("TMPDIR");
    int fd, err = 0;

    *path = pfs_path("%s/pagefs-ca-XXXXXX", dir && *dir == '/' ? dir : "/tmp");
    if ((fd = mkstemp(path->s)) < 0)
        return pfs_fail_errno(errno, "%s, a file for PAGEFS_CA; set TMPDIR", path->s);
    files->paths[files->n++] = *path;
    if (fchmod(fd, 0644) != 0 || dprintf(fd, "%s\n%s\n", a, b) < 0)
        err = pfs_fail_errno(errno, "%s", path->s);
    close(fd);
    return err;
}

/* Node reads only one file, and the user may have named another. */
static int add_node_authorities(struct authority_files *files, struct pfs_path *path)
{
    const char *other = getenv("NODE_EXTRA_CA_CERTS");
    struct pfs_buf ours, theirs;
    int err = 0;

    pfs_buf_init(&ours, AUTHORITIES_MAX);
    pfs_buf_init(&theirs, AUTHORITIES_MAX);
    if (other && pfs_textfile_read(other, &theirs) == 0 &&
        !(err = pfs_textfile_read(path->s, &ours)))
        err = write_authorities(files, (char *)ours.data, (char *)theirs.data, path);
    pfs_buf_release(&ours);
    pfs_buf_release(&theirs);
    return err;
}

/* Have libpq and Node trust the gateway's authority, wherever the command changes directory to. */
static int set_authority(struct authority_files *files)
{
    const char *ca = getenv("PAGEFS_CA");
    struct pfs_path path;
    int err;

    if (!ca || !*ca)
        return 0;
    if (!strstr(ca, "-----BEGIN ")) {
        if (!realpath(ca, path.s))
            path = pfs_path("%s", ca);
    } else if ((err = write_authorities(files, ca, "", &path))) {
        return err;
    }
    if (setenv("PGSSLROOTCERT", path.s, 0))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if ((err = add_node_authorities(files, &path)))
        return err;
    return setenv("NODE_EXTRA_CA_CERTS", path.s, 1) ? pfs_fail(PFS_ENOMEM, "out of memory") : 0;
}

/* --- the command ------------------------------------------------------------------------------ */

struct lease {
    const json_t *create;
    uint64_t len_ns, due_ns;
    const char *title;
};

static void renew(void *ctx)
{
    struct lease *lease = ctx;
    json_t *reply;

    if (pfs_mono_ns() < lease->due_ns)
        return;
    if (cmd_gateway_ask(lease->create, &cmd_run_cancel, &reply) && !cmd_run_cancel)
        fprintf(stderr, "%s: can't renew the database's expiry: %s\n", lease->title,
                pfs_err_message());
    else if (pfs_json_bool(reply, "created"))
        fprintf(stderr, "%s: the database had expired or was deleted\n", lease->title);
    json_decref(reply);
    lease->due_ns = pfs_mono_ns() + lease->len_ns / RENEWALS;
}

/* Another signal ends the attempt; the expiry remains. */
static void delete_database(const char *name, bool surely_made, char **argv)
{
    json_t *request, *reply = NULL;

    cmd_run_cancel = false;
    if ((cmd_db_request("db.delete", &(struct cmd_db_fields){.name = name}, &request) ||
         cmd_gateway_ask(request, &cmd_run_cancel, &reply)) &&
        surely_made)
        fprintf(stderr, "%s: database %s stays until it expires: %s\n", argv[0], name,
                pfs_err_message());
    json_decref(request);
    json_decref(reply);
}

/* --- a rehearsal ------------------------------------------------------------------------------ */

struct rehearsal_leases {
    struct lease copy, baseline; /* the second has no request until it exists */
};

static void renew_both(void *ctx)
{
    struct rehearsal_leases *leases = ctx;

    renew(&leases->copy);
    if (leases->baseline.create)
        renew(&leases->baseline);
}

/* The request for a second database, which is made from the first. The caller releases it. */
static json_t *baseline_request(const json_t *create)
{
    const char *name = pfs_json_string(create, "name");
    json_t *request = json_deep_copy(create);

    pfs_json_set_text(request, "name", pfs_path("%s-baseline", name).s);
    pfs_json_set_text(request, "from", name);
    json_object_del(request, "max_age_ns");
    json_object_del(request, "checkpoint");
    return request;
}

static json_t *ask_for_traffic(void)
{
    json_t *request = json_pack("{s:s}", "op", "pg.traffic"), *reply;

    if (cmd_gateway_ask(request, &cmd_run_cancel, &reply))
        reply = cmd_traffic_unknown(pfs_err_message());
    json_decref(request);
    return reply;
}

static int rehearse(struct cmd_rehearsal *r, const json_t *database, const struct lease *lease,
                    char **argv)
{
    const struct pfs_path machine =
        pfs_path("the gateway's machine (%s, whose load isn't known, plus the network to it)",
                 getenv("PGHOST"));
    json_t *traffic = ask_for_traffic(), *create = baseline_request(lease->create), *baseline;
    struct rehearsal_leases leases = {.copy = *lease};
    struct cmd_rehearsal_copy copy = {.name = pfs_json_string(lease->create, "name"),
                                      .conninfo = pfs_json_string(database, "url"),
                                      .machine = machine.s,
                                      .traffic = traffic,
                                      .tick = renew_both,
                                      .ctx = &leases,
                                      .traits.is_isolated = true,
                                      .traits.is_masked = pfs_json_bool(database, "masked")};
    const int err = cmd_gateway_ask(create, &cmd_run_cancel, &baseline);
    int code;

    if (err) {
        cmd_rehearsal_lacks_baseline(&copy);
    } else {
        copy.baseline = pfs_path("%s", pfs_json_string(baseline, "url"));
        leases.baseline = *lease;
        leases.baseline.create = create;
    }
    code = cmd_run_caught ? -cmd_run_caught : cmd_rehearse_on(r, &copy, argv);
    if (!err || cmd_run_caught)
        delete_database(pfs_json_string(create, "name"), !err, argv);
    json_decref(baseline);
    json_decref(create);
    json_decref(traffic);
    return code;
}

/* --- both commands ---------------------------------------------------------------------------- */

/* r: NULL unless it is a rehearsal. */
static int with_database(const json_t *create, uint64_t lease_ns, struct cmd_rehearsal *r,
                         char **argv)
{
    const char *name = pfs_json_string(create, "name"), *url;
    json_t *reply;
    const int err = cmd_gateway_ask(create, &cmd_run_cancel, &reply);
    struct lease lease = {create, lease_ns, pfs_mono_ns() + lease_ns / RENEWALS, argv[0]};
    struct authority_files files = {0};
    int code;

    if (cmd_run_caught)
        code = -cmd_run_caught;
    else if (err || !(url = cmd_db_url(reply)) || cmd_run_set_variables(name, url) ||
             set_authority(&files))
        code = cmd_fail(argv, CMD_RUN_FAILED);
    else
        code =
            r ? rehearse(r, reply, &lease, argv) : cmd_run_command(argv, NULL, NULL, renew, &lease);
    json_decref(reply);
    for (unsigned i = 0; i < files.n; i++)
        (void)unlink(files.paths[i].s);
    if (!err || cmd_run_caught)
        delete_database(name, !err, argv);
    return code;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    const struct pfs_path name = pfs_path("run/%012" PRIx64, pfs_random_id() >> 16);
    struct cmd_db_fields f = {.name = name.s};
    struct cmd_rehearsal r = CMD_REHEARSAL_DEFAULTS;
    uint64_t lease_ns = LEASE_NS;
    struct pfs_option options[] = {CMD_DB_OPTIONS(&f),
                                   {"expires", 'e', "SPAN",
                                    "the gateway deletes it after hearing nothing from this "
                                    "process for this long; default: 15min",
                                    .span = &lease_ns},
                                   CMD_REHEARSAL_OPTIONS(&r),
                                   {0}};
    struct pfs_time_str lease;
    json_t *create;
    int code;

    if (cmd == &cmd_db_run)
        cmd_rehearsal_drop_options(options, &r);
    code = cmd_options_and_operands(cmd, argc, argv, options, 1, argc, "the command is missing");
    if (code >= 0)
        return code;
    if (lease_ns < PFS_NS_PER_S)
        return cmd_usage_error(cmd, argv, "--expires must be a second or more");
    if (cmd == &cmd_db_rehearse && (code = cmd_rehearsal_prepare(&r, argv)) >= 0)
        return code;
    lease = pfs_duration_print(lease_ns);
    f.expires = lease.s;
    cmd_run_catch_signals();
    if (cmd_db_request("db.create", &f, &create)) {
        code = cmd_fail(argv, CMD_RUN_FAILED);
    } else if (cmd == &cmd_db_run) {
        code = with_database(create, lease_ns, NULL, argv);
    } else {
        pfs_json_set_bool(create, "recovered", true);
        code = with_database(create, lease_ns, &r, argv);
    }
    json_decref(create);
    cmd_rehearsal_release(&r);
    return cmd_run_exit_code(code);
}

const struct cmd cmd_db_run = {
    .name = "db run",
    .summary = "run a command with a database of its own",
    .usage = "[OPTION...] -- COMMAND [ARGUMENT...]",
    .help = "Create a database, run the command, and delete the database. The command gets\n"
            "DATABASE_URL, PGHOST, PGPORT, PGUSER, PGPASSWORD, PGDATABASE and PGSSLMODE, and\n"
            "the database's name in PAGEFS_DB. PAGEFS_CA is passed on as PGSSLROOTCERT and\n"
            "NODE_EXTRA_CA_CERTS. Signals are passed on, too.\n"
            "\n" CMD_GATEWAY_HELP,
    .exit_codes = CMD_RUN_EXIT_CODES,
    .usage_code = CMD_RUN_FAILED,
    .options_first = true,
    .run = run,
};

const struct cmd cmd_db_rehearse = {
    .name = "db rehearse",
    .summary = "try a migration on a database from a gateway",
    .usage = "[OPTION...] -- COMMAND [ARGUMENT...]",
    .help = CMD_REHEARSAL_HELP "Below a mask, --hide-values is always on.\n\n" CMD_GATEWAY_HELP,
    .exit_codes = CMD_REHEARSAL_EXIT_CODES,
    .usage_code = CMD_RUN_FAILED,
    .failed_code = CMD_RUN_FAILED,
    .options_first = true,
    .run = run,
};
