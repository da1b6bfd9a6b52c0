#include "pg/replica/pg_replica.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/json.h"
#include "base/proc_files.h"
#include "fs/client/client.h"
#include "fs/client/compute_mount.h"
#include "net/address.h"
#include "pg/cluster/owner.h"
#include "pg/cluster/pending_timeline.h"
#include "pg/config/cluster_config.h"
#include "pg/policy/archive_status.h"
#include "pg/policy/cluster_detach.h"
#include "pg/replica/replication_access.h"

#define AUTO_CONF "postgresql.auto.conf"
#define FOR_NOW   " # until pagefs promotes this replica\n"
#define OWN_LOGS  "replica_log"

/* --- marks ------------------------------------------------------------------------------------ */

int pfs_pg_mark_read(const struct pfs_pg_cluster *c, const char *mark, struct pfs_path *out)
{
    uint32_t id = 0, ours;
    FILE *f;
    int err = pfs_pg_read_as_owner(c->data, mark, &f);

    if (!err) {
        if (fscanf(f, "%u %255[^\n]", &id, out->s) != 2)
            id = 0;
        if (ferror(f))
            err = pfs_fail_errno(errno, "%s/%s", c->data, mark);
        fclose(f);
    }
    ours = pfs_client_branch_id(c->data);
    if (!id || id != ours)
        out->s[0] = '\0';
    if (!ours)
        return pfs_fail(PFS_ESTALE, "%s was taken over, or its mount has ended", c->data);
    return err == PFS_ENOENT ? 0 : err;
}

/* A branch has one journal, so what was written before the mark is durable with it. */
int pfs_pg_mark_write(const struct pfs_pg_cluster *c, const char *mark, const char *text)
{
    const uint32_t id = pfs_client_branch_id(c->data);
    char *content = NULL;
    int err;

    if (!id)
        return pfs_fail_errno(errno, "%s", c->data);
    if (text && asprintf(&content, "%u %s\n", id, text) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    err = text ? pfs_pg_replace_as_owner(c, mark, content) : pfs_pg_remove_as_owner(c, mark);
    free(content);
    return err ? err : pfs_pg_cluster_sync(c);
}

/* fsync covers the journal up to the file's last change, so change its times first. */
int pfs_pg_cluster_sync(const struct pfs_pg_cluster *c)
{
    int fd = -1, err = pfs_pg_open_as_owner(c->data, "PG_VERSION", O_RDONLY, &fd);

    if (err)
        return err;
    if (futimens(fd, NULL) != 0 || fsync(fd) != 0)
        err = pfs_fail_errno(errno, "syncing %s", c->data);
    close(fd);
    return err;
}

/* --- settings --------------------------------------------------------------------------------- */

/* If the last command of a recovery exits with 126, the server ends instead of accepting
 * commits. A base backup of a replica has the mark, too, but is free where no FUSE holds it. */
#define REFUSAL "this replica can only be promoted by pagefs"
#define GUARD                                                                                      \
    "test ! -e " PFS_PG_MARK_REPLICA " || stat -f -c %%t . | grep -qvx 65735546"                   \
    " || { echo " REFUSAL " >&2; exit 126; }"

static const char *const settings[] = {
    "primary_slot_name = ''\n",
    "wal_receiver_create_temp_slot = 'on'\n", /* one that stays would fill the primary's disk */
    "wal_retrieve_retry_interval = '500ms'\n",
    ("recovery_end_command = '" GUARD "'\n"),
    NULL,
};

static bool is_ours(const char *line)
{
    for (unsigned i = 0; settings[i]; i++)
        if (strcmp(line, settings[i]) == 0 || strstr(line, REFUSAL))
            return true;
    return strstr(line, FOR_NOW) ||
           strncmp(line, "primary_conninfo ", strlen("primary_conninfo ")) == 0;
}

static void rewrite(FILE *from, FILE *to, const char *conninfo, const char *more)
{
    char *line = NULL;
    size_t capacity = 0;

    while (getline(&line, &capacity, from) > 0)
        if (!is_ours(line))
            fprintf(to, "%.*s\n", (int)strcspn(line, "\n"), line);
    free(line);
    if (conninfo)
        fprintf(to, "primary_conninfo = '%s'\n", pfs_escaped(conninfo, '\'').s);
    for (unsigned i = 0; conninfo && settings[i]; i++)
        fputs(settings[i], to);
    fputs(more, to);
}

/* Replace the settings of a replica; NULL only removes them. more: lines that end with FOR_NOW. */
static int configure(const struct pfs_pg_cluster *c, const char *conninfo, const char *more)
{
    char *text = NULL;
    size_t len;
    FILE *from, *to;
    int err = pfs_pg_append_as_owner(c, AUTO_CONF, "");

    if (err || (err = pfs_pg_read_as_owner(c->data, AUTO_CONF, &from)))
        return err;
    to = open_memstream(&text, &len);
    if (to)
        rewrite(from, to, conninfo, more);
    if (!to || fclose(to) != 0 || ferror(from))
        err = pfs_fail_errno(errno, "%s/" AUTO_CONF, c->data);
    else
        err = pfs_pg_replace_as_owner(c, AUTO_CONF, text);
    fclose(from);
    free(text);
    return err;
}

/* --- preparing -------------------------------------------------------------------------------- */

static int check_state(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    int err;

    if (atoi(c->version) < 13)
        return pfs_fail(PFS_EINVAL, "a replica needs Postgres 13 or later, and this is %s",
                        c->version);
    if ((err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_ALL, &control)))
        return pfs_context(err, "can't make a replica");
    if (control.wal_level == PFS_PG_WAL_MINIMAL)
        return pfs_fail(PFS_EINVAL,
                        "the primary has wal_level=minimal: set it to replica, and restart it");
    /* Until its first checkpoint, the control file of a promoted server names a point that its data
     * has passed. A standby would answer queries from there on. */
    if (control.min_recovery || pfs_exists(c->data, "recovery.signal") ||
        pfs_exists(c->data, "standby.signal"))
        return pfs_fail(
            PFS_EAGAIN,
            "the server on the branch is in recovery, or has run no CHECKPOINT since its recovery");
    return 0;
}

int pfs_pg_replica_prepare(const struct pfs_pg_cluster *c,
                           const struct pfs_pg_replica_record *record)
{
    int err = check_state(c);

    if (!err)
        err = pfs_pg_cluster_detach(c);
    if (!err)
        err = pfs_pg_cluster_drop_slots(c);
    if (!err)
        err = pfs_pg_append_as_owner(c, "standby.signal", "");
    if (!err)
        err = pfs_pg_archive_leave(c);
    return err ? err : pfs_pg_replica_record_write(c, record);
}

/* --- following -------------------------------------------------------------------------------- */

/* The host is the one that writes the branch, and the rest is in its postmaster.pid. That is read
 * from a state: looking into the branch itself could make this machine its writer. */
int pfs_pg_primary_inspect(const struct pfs_pg_primary *p, struct pfs_pg_primary_state *out)
{
    const json_t *branch;
    json_t *reply;
    uint64_t lsn;
    const int err =
        pfs_client_ask_new(p->volume, json_pack("{s:s}", "op", "cluster.status"), &reply);

    if (err)
        return err;
    branch = pfs_json_named(json_object_get(reply, "branches"), p->branch);
    lsn = pfs_json_uint(branch, "committed_bytes");
    out->served = json_object_get(reply, "pageservers") != NULL;
    out->is_unwritten = pfs_json_bool(branch, "unwritten");
    out->writer = pfs_path("%s", pfs_json_string(branch, "writer"));
    out->root = pfs_path("%s/snapshots/%s@%X-%X", p->mount, p->branch, (unsigned)(lsn >> 32),
                         (unsigned)lsn);
    json_decref(reply);
    pfs_pg_server_read(pfs_path("%s/%s", out->root.s, p->pgdata).s, &out->server);
    return 0;
}

static int find_primary(const struct pfs_pg_cluster *c, const struct pfs_pg_primary *p,
                        struct pfs_pg_primary_state *s, struct pfs_path *conninfo)
{
    char host[PFS_HOST_MAX] = "localhost", port[8];
    const int err = pfs_pg_primary_inspect(p, s);

    if (err)
        return err;
    if (!s->server.port || s->is_unwritten ||
        (s->served && pfs_address_split(s->writer.s, host, port)))
        return pfs_fail(PFS_EAGAIN, "no server runs on branch %s", p->branch);
    if (!s->served || pfs_address_is_loopback(s->writer.s)) {
        *conninfo = pfs_pg_conninfo_local(&s->server);
        return 0;
    }
    *conninfo = pfs_path("host=%s port=%u", host, s->server.port);
    return p->conninfo ? 0 : pfs_pg_access_login(c, s->root.s, p->branch, conninfo);
}

static int add_users_conninfo(const struct pfs_pg_primary *p, struct pfs_path *conninfo)
{
    if (!p->conninfo || pfs_pg_conninfo_merge(conninfo, p->conninfo))
        return 0;
    return pfs_fail(
        PFS_EINVAL,
        "--primary takes a connection string, such as 'user=replicator sslmode=require'");
}

int pfs_pg_primary_conninfo(const struct pfs_pg_cluster *c, const struct pfs_pg_primary *p,
                            struct pfs_path *out)
{
    struct pfs_pg_primary_state state;
    const int err = find_primary(c, p, &state, out);

    return err ? err : add_users_conninfo(p, out);
}

int pfs_pg_primary_checkpoint(const struct pfs_pg_cluster *c, const struct pfs_pg_primary *p)
{
    struct pfs_pg_session *s = NULL;
    struct pfs_path conninfo;
    int err;

    if (!(err = pfs_pg_primary_conninfo(c, p, &conninfo)) &&
        !(err = pfs_pg_sql_open(c, conninfo.s, &s)))
        err = pfs_pg_sql(s, "checkpoint", NULL, NULL, 0);
    pfs_pg_sql_close(&s);
    return err;
}

int pfs_pg_replica_raise_limits(const struct pfs_pg_control *primary, struct pfs_pg_settings *s)
{
    int err = 0;

    for (unsigned i = 0; i < PFS_PG_LIMITS && !err; i++) {
        const struct pfs_pg_limit *least = &primary->limits[i];
        const char *given = pfs_pg_settings_find(s, least->setting);

        if (given && strtoul(given, NULL, 10) < least->value)
            err = pfs_pg_settings_add(s, "%s=%u", least->setting, least->value);
    }
    return err;
}

/* The replica's own control file tells of a higher limit only when its replay has paused there. */
static int add_raised_limits(const struct pfs_pg_cluster *c, const char *primary_data,
                             struct pfs_pg_settings *recorded, struct pfs_path *lines)
{
    struct pfs_pg_control own, theirs;
    char configured[16];
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_ALL, &own);

    pfs_pg_owner_begin(c);
    if (!err)
        err = pfs_pg_control_read(primary_data, PFS_PG_CONTROL_ALL, &theirs);
    pfs_pg_owner_end();
    for (unsigned i = 0; i < PFS_PG_LIMITS && !err; i++) {
        const struct pfs_pg_limit *limit = &theirs.limits[i];

        if (limit->value > own.limits[i].value &&
            !(err = pfs_pg_cluster_setting(c, limit->setting, configured, sizeof(configured))) &&
            strtoul(configured, NULL, 10) <= limit->value)
            *lines = pfs_path("%s%s = %u" FOR_NOW, lines->s, limit->setting, limit->value);
    }
    return err || !recorded ? err : pfs_pg_replica_raise_limits(&theirs, recorded);
}

/* The writer's address is the one that the safekeepers see, so look for the process, too. A wrong
 * yes only moves the replica's log. */
static bool is_on_this_machine(const struct pfs_pg_cluster *c, const struct pfs_pg_primary_state *s)
{
    return strcmp(s->server.data, c->data) != 0 &&
           (!s->served || pfs_address_is_loopback(s->writer.s) ||
            pfs_proc_belongs_to(s->server.pid, c->uid));
}

/* For directories that may be outside the data directory, and so the primary's. */
static int add_own_files(const struct pfs_pg_cluster *c, struct pfs_path *lines)
{
    char logs[PATH_MAX];
    struct stat st;
    const int err = pfs_pg_cluster_setting(c, "log_directory", logs, sizeof(logs));

    if (err)
        return err;
    if (*logs == '/' || strstr(logs, "..") || strcmp(logs, OWN_LOGS) == 0 ||
        (lstat(pfs_path("%s/%s", c->data, logs).s, &st) == 0 && S_ISLNK(st.st_mode)))
        *lines = pfs_path("%slog_directory = '" OWN_LOGS "'" FOR_NOW, lines->s);
    if (atoi(c->version) < 15)
        *lines = pfs_path("%sstats_temp_directory = 'pg_stat_tmp'" FOR_NOW, lines->s);
    return 0;
}

int pfs_pg_replica_check_primary(const struct pfs_pg_cluster *c, const char *primary_data)
{
    struct pfs_pg_control own, theirs;
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &own);

    pfs_pg_owner_begin(c);
    if (!err)
        err = pfs_pg_control_read(primary_data, PFS_PG_CONTROL_HEAD, &theirs);
    pfs_pg_owner_end();
    if (err || own.system_id == theirs.system_id)
        return err;
    return pfs_fail(PFS_ECHANGED, "the primary's branch has another cluster now, as after a major "
                                  "upgrade, so it needs a new replica");
}

int pfs_pg_replica_stream_from(const struct pfs_pg_cluster *c, const struct pfs_pg_primary *primary,
                               const char *name, struct pfs_pg_settings *recorded,
                               struct pfs_pg_session **hold)
{
    struct pfs_path conninfo, more = {""};
    struct pfs_pg_primary_state state;
    int err = find_primary(c, primary, &state, &conninfo);

    *hold = NULL;
    if (!err)
        err = pfs_pg_replica_check_primary(c, pfs_path("%s/%s", state.root.s, primary->pgdata).s);
    /* If it has the same path as the replica, its other paths lead into our branch here, too. */
    if (!err && strcmp(state.server.data, c->data) != 0)
        err = pfs_pg_cluster_lock_tablespaces(c);
    if (!err && is_on_this_machine(c, &state))
        err = add_own_files(c, &more);
    if (!err)
        err = add_raised_limits(c, pfs_path("%s/%s", state.root.s, primary->pgdata).s, recorded,
                                &more);
    if (err)
        return err;
    pfs_pg_conninfo_add(&conninfo, "connect_timeout", "3");
    pfs_pg_conninfo_add(&conninfo, "application_name", name);
    if ((err = add_users_conninfo(primary, &conninfo)))
        return err;
    err = pfs_pg_sql_hold_wal(c, conninfo.s, hold);
    if (err)
        return pfs_context(err, "the primary must accept a replication connection (see its "
                                "listen_addresses and pg_hba.conf, and --primary)");
    if (!getenv("PGUSER") && strcmp(pfs_pg_sql_user(*hold), c->user) != 0)
        pfs_pg_conninfo_add(&conninfo, "user", pfs_pg_sql_user(*hold));
    return configure(c, conninfo.s, more.s);
}

int pfs_pg_replica_stop_streaming(const struct pfs_pg_cluster *c)
{
    const int err = pfs_pg_cluster_unlock_tablespaces(c);

    return err ? err : configure(c, NULL, "");
}

int pfs_pg_replica_settings(struct pfs_pg_settings *s)
{
    return pfs_pg_settings_add_list(
        s, PFS_ARGS("recovery_target_timeline=latest", ("recovery_end_command=" GUARD)));
}

/* --- promotion -------------------------------------------------------------------------------- */

int pfs_pg_replica_resume_promotion(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    bool is_restored;
    int err = pfs_pg_timeline_resume(c);

    if (err || (err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control)) ||
        control.state != PFS_PG_IN_ARCHIVE_RECOVERY)
        return err;
    err = pfs_check_exists(c->data, "recovery.signal", &is_restored);
    return err || is_restored ? err : pfs_pg_append_as_owner(c, "standby.signal", "");
}
