#include "apps/follow/follow_server.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/managers.h"
#include "base/beneath.h"
#include "base/bytes.h"
#include "base/cancel.h"
#include "base/cpu_limit.h"
#include "pg/cluster/owner.h"
#include "pg/config/config_values.h"
#include "pg/instance/instance.h"
#include "pg/policy/cluster_detach.h"

#define STOP_S        20
#define LOG_MAX_BYTES (16 << 20)

/* pgBackRest's configuration may be production's own, with a spool directory. */
struct pfs_path pfs_follow_restore_command(const struct pfs_follow *f)
{
    const char *config = f->settings.backup_config;
    const char *stanza = strchr(f->settings.source, ':');

    if (f->kind != PFS_FOLLOW_ARCHIVE || !stanza || *f->settings.restore_command)
        return pfs_path("%s", f->settings.restore_command);
    return pfs_path("pgbackrest archive-get %%f \"$PWD\"/%%p --no-archive-async --reset-pg1-host "
                    "--pg1-path=\"$PWD\" --log-level-console=error --stanza=%s%s%s",
                    pfs_shell_word(stanza + 1).s, *config ? " --config=" : "",
                    *config ? pfs_shell_word(config).s : "");
}

/* A streaming standby first checks the spool for WAL. Only its source may lead it to a new
 * timeline: a timeline in the archive may come from a restore drill. */
static struct pfs_path fetch_command(const struct pfs_follow *f, struct pfs_follow_feed feed)
{
    const struct pfs_path given = pfs_follow_restore_command(f);

    if (f->kind != PFS_FOLLOW_STREAMING)
        return given;
    return pfs_path("case %%f in *.history) test $((0x$(basename %%f .history))) -le %" PRIu64
                    " || exit 1; esac; "
                    "cp %s/wal/%%f %%p 2>/dev/null && exit; %s",
                    feed.timeline, pfs_shell_word(f->state.s).s, *given.s ? given.s : "false");
}

/* If pg_wal already has the fetched file, Postgres removes that before it renames the new one, and
 * a snapshot made in between would lack its commits. So replace it in one step, and report that the
 * archive has none: Postgres then looks in pg_wal. A file of another size is left for it to judge.
 */
static struct pfs_path command_for_server(const struct pfs_follow *f, struct pfs_follow_feed feed)
{
    const struct pfs_path fetch = fetch_command(f, feed);

    if (!*fetch.s)
        return fetch;
    return pfs_path("(eval %s) || exit; "
                    "test -e pg_wal/%%f || exit 0; "
                    "test $(wc -c <%%p) = $(wc -c <pg_wal/%%f) || exit 0; "
                    "mv %%p pg_wal/%%f && touch pg_wal/archive_status/%%f.done; "
                    "exit 1",
                    pfs_shell_word(fetch.s).s);
}

static int write_private(const struct pfs_follow *f, const char *name, const char *text)
{
    (void)unlink(pfs_path("%s/%s", f->server_dir.s, name).s);
    return pfs_pg_append_in(f->server_dir.s, name, text);
}

int pfs_follow_server_write_hba(const struct pfs_follow *f, const char *more)
{
    const int err = write_private(f, "hba", "local all,replication all trust\n");

    return err ? err : pfs_pg_append_in(f->server_dir.s, "hba", more);
}

/* The source's configuration is for the source's machine, and stays for copies and a promotion.
 * What may hold a secret goes into a file: the command line is public, and is saved in the branch.
 */
static int write_config(const struct pfs_follow *f, const char *command, const char *conninfo,
                        struct pfs_pg_cluster *c)
{
    const struct pfs_path config =
        pfs_path("restore_command = '%s'\nprimary_conninfo = '%s'\n", pfs_escaped(command, '\'').s,
                 pfs_escaped(conninfo, '\'').s);
    int err;

    snprintf(c->config, sizeof(c->config), "%s/postgresql.conf", f->server_dir.s);
    if ((err = write_private(f, "postgresql.conf", config.s)) ||
        (err = pfs_follow_server_write_hba(f, "")) ||
        (err = pfs_pg_values_change(c, "restore_command", NULL, NULL)))
        return err;
    return pfs_pg_values_change(c, "primary_conninfo", NULL, NULL);
}

static int add_given(const struct pfs_follow *f, const struct pfs_follow_server *s,
                     struct pfs_pg_settings *out)
{
    struct pfs_pg_control control;
    int err;

    if ((err = pfs_pg_cluster_control(&s->cluster, PFS_PG_CONTROL_HEAD, &control)) ||
        (err = pfs_pg_settings_add(out, "min_wal_size=%uMB",
                                   (unsigned)pfs_max64(80, control.shape.segment_bytes >> 19))) ||
        (err = pfs_pg_settings_add(out, "unix_socket_directories=\"%s\"", f->server_dir.s)) ||
        (err = pfs_pg_settings_add(out, "hba_file=%s/hba", f->server_dir.s)))
        return err;
    err =
        pfs_pg_settings_add(out, "primary_slot_name=%s", s->feed.has_slot ? f->settings.name : "");
    return err ? err : pfs_pg_settings_append(out, &f->settings.set);
}

/* Each eviction is a request that replay may wait for, and a version in the history. */
static unsigned buffers_mb(void)
{
    return (unsigned)pfs_min64(pfs_max64(pfs_memory_limit_bytes("") / 16 >> 20, 256), 2048);
}

/* Frequent restartpoints leave little for a copy to recover. An eager background writer spares
 * replay the wait for each page that it evicts. last: settings that override the user's. */
static int start(const struct pfs_follow *f, const char *const *last, struct pfs_follow_server *s)
{
    const bool is_logical = f->kind == PFS_FOLLOW_LOGICAL;
    const struct pfs_path buffers = pfs_path("shared_buffers=%uMB", buffers_mb());
    struct pfs_pg_settings given = {0};
    struct pfs_pg_instance i = {
        .spec = {.role = PFS_PG_COPY, .mode = is_logical ? PFS_PG_PRIMARY : PFS_PG_STANDBY},
        .needs = {.manager = PFS_PG_BY_FOLLOW,
                  .is_private = true,
                  .dies_with_parent = true,
                  .follows = true},
        .cluster = &s->cluster,
        .root = f->root.s,
        .given = &given,
        .own =
            PFS_ARGS("listen_addresses=", ("port=" PFS_FOLLOWER_PORT), "ssl=off",
                     "shared_preload_libraries=", "session_preload_libraries=", buffers.s,
                     "fsync=on", "hot_standby_feedback=off", "wal_receiver_create_temp_slot=on",
                     "wal_receiver_status_interval=1s", "wal_retrieve_retry_interval=2s",
                     "max_replication_slots=100", "max_wal_size=2GB", "checkpoint_timeout=30s",
                     "checkpoint_completion_target=0.1", "lc_messages=C", "log_line_prefix=%m | ",
                     "log_checkpoints=off", "log_statement=none", "wal_init_zero=off",
                     "wal_recycle=off", "bgwriter_delay=10ms", "bgwriter_lru_maxpages=1000",
                     is_logical ? "max_worker_processes=0" : NULL)};
    /* The follower's data is kept, so its preparation must not stop halfway. */
    const unsigned ignored = pfs_cancel_ignore(PFS_CANCEL_ALL);
    int err;

    if (!(err = add_given(f, s, &given)) && !(err = pfs_pg_settings_add_list(&given, last)) &&
        !(err = pfs_pg_cluster_lock_tablespaces(&s->cluster)))
        err = pfs_pg_instance_start(&i, f->server_dir.s, &s->child);
    pfs_cancel_restore(ignored);
    pfs_pg_instance_release(&i);
    pfs_pg_settings_release(&given);
    return err;
}

int pfs_follow_server_start(const struct pfs_follow *f, struct pfs_follow_feed feed,
                            struct pfs_follow_server *s)
{
    const char *conninfo = f->kind == PFS_FOLLOW_STREAMING ? f->settings.source : "";
    int err;

    s->feed = feed;
    if ((err = pfs_follow_cluster(f, &s->cluster)) ||
        (err = write_config(f, command_for_server(f, feed).s, conninfo, &s->cluster)))
        return err;
    const struct pfs_path target =
        pfs_path("recovery_target_timeline=%s",
                 feed.timeline ? pfs_path("%" PRIu64, feed.timeline).s : "current");

    return start(f, PFS_ARGS(f->kind == PFS_FOLLOW_ARCHIVE ? target.s : NULL), s);
}

int pfs_follow_server_run(const struct pfs_follow *f, struct pfs_follow_server *s)
{
    struct pfs_pg_server running;
    int err = pfs_follow_server_start(f, (struct pfs_follow_feed){0}, s);

    if (!err)
        err = pfs_pg_server_wait(&s->cluster, &s->child, &running);
    s->child.log_fd = -1;
    if (err < 0)
        s->child.pid = 0; /* it has exited */
    return err > 0 ? pfs_canceled() : err;
}

void pfs_follow_server_stop(struct pfs_follow_server *s, int signal)
{
    if (!s->child.pid)
        return;
    (void)!pfs_pg_server_end(s->child.pid, signal, STOP_S);
    pfs_close_quietly(s->child.log_fd);
    s->child.pid = 0;
}

int pfs_follow_server_connect(const struct pfs_follow_server *s, struct pfs_pg_session **out)
{
    struct pfs_pg_server server;

    if (!pfs_pg_server_is_ready(s->cluster.data, &s->child, &server))
        return pfs_fail(PFS_EAGAIN, "its server is still recovering");
    return pfs_pg_sql_open_local(&s->cluster, &server, out);
}

bool pfs_follow_server_error(struct pfs_follow_server *s, struct pfs_logged_error *out)
{
    char tail[16384], level[8], *rest = tail;
    const off_t end = lseek(s->child.log_fd, 0, SEEK_END), size = sizeof(tail) - 1;
    const ssize_t len = pread(s->child.log_fd, tail, (size_t)size,
                              end - s->child.log_start > size ? end - size : s->child.log_start);
    struct pfs_logged_error line;
    bool found = false;

    tail[len > 0 ? len : 0] = '\0';
    while (rest) {
        if (sscanf(strsep(&rest, "\n"), "%*[^|]| %7[A-Z]: %399[^\n]", level, line.text) == 2 &&
            strstr("ERROR FATAL PANIC", level)) {
            *out = line;
            found = true;
        }
    }
    s->child.log_start = end > LOG_MAX_BYTES && ftruncate(s->child.log_fd, 0) == 0 ? 0 : end;
    return found;
}
