#include "pg/policy/page_images.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/json.h"
#include "base/proc_files.h"
#include "fs/postgres/logical_slots.h"
#include "fs/tree/tree.h"
#include "pg/cluster/owner.h"
#include "pg/config/config_text.h"
#include "pg/config/config_values.h"
#include "pg/sql/sql.h"

__attribute__((format(printf, 3, 4))) static void
note(struct pfs_pg_need *need, enum pfs_pg_need_level level, const char *fmt, ...)
{
    va_list ap;

    if (level <= need->level)
        return;
    need->level = level;
    va_start(ap, fmt);
    vsnprintf(need->why, sizeof(need->why), fmt, ap);
    va_end(ap);
}

/* The beginning of a file in /proc; "" if it can't be read. */
static struct pfs_path text_of(pid_t pid, const char *name)
{
    struct pfs_path text;

    (void)pfs_proc_read(pfs_proc_path(pid, name).s, text.s, sizeof(text.s));
    return text;
}

/* --- its own pages ---------------------------------------------------------------------------- */

/* Whether that process is the mount, in our namespaces of processes and users. The mount knows only
 * the number that it has in its own. */
static bool is_mount_beside_us(pid_t pid, const json_t *status)
{
    char *numbers = pfs_proc_field(pfs_proc_path(pid, "status").s, "NSpid:");
    const bool has_one_number = numbers && !strchr(numbers, '\t');
    char host[256] = "";

    free(numbers);
    gethostname(host, sizeof(host) - 1);
    return strcmp(host, pfs_json_string(status, "host")) == 0 && has_one_number &&
           strstr(text_of(pid, "cmdline").s, "pagefs") &&
           strcmp(text_of(pid, "uid_map").s, text_of(getpid(), "uid_map").s) == 0;
}

/* The mount reads the rest of a page from the server's memory (fs/mount/whole_write.h), which the
 * rules of ptrace(2) must allow. */
static void check_ptrace_access(const struct pfs_pg_cluster *c, const json_t *status,
                                struct pfs_pg_need *need)
{
    const pid_t pid = (pid_t)pfs_json_uint(status, "pid");
    const struct pfs_proc_path process = pfs_proc_path(pid, "status");
    const uint64_t scope = pfs_proc_number("/proc/sys/kernel/yama/ptrace_scope", "", 10, 0);
    const bool may_trace_all = pfs_proc_number(process.s, "CapEff:", 16, 0) >> CAP_SYS_PTRACE & 1;
    const bool is_owner =
        pfs_proc_number(process.s, "Uid:", 10, 0) == c->uid &&
        pfs_proc_number(process.s, "Gid:", 10, 0) == (geteuid() == 0 ? c->gid : getegid());
    const json_t *problem;
    size_t i;

    json_array_foreach(json_object_get(status, "problems"), i, problem) {
        if (strcmp(pfs_json_string(problem, "kind"), "unseen") == 0)
            note(need, PFS_PG_NEEDED, "the mount has had writes from a process that it can't see");
    }
    if (!is_mount_beside_us(pid, status))
        note(need, PFS_PG_MAYBE_NEEDED,
             "can't tell whether the mount sees the server: run this as root, in its container");
    else if (may_trace_all ? scope >= 3 : !is_owner || scope > 0)
        note(need, PFS_PG_NEEDED, "the mount may not read the server's memory, so pages can tear");
}

struct parts {
    struct stat data;
    struct pfs_pg_need *need;
};

static int check_part(void *ctx, const char *data, const char *name)
{
    const struct parts *p = ctx;
    struct stat st;

    if (stat(pfs_path("%s/%s", data, name).s, &st) != 0) {
        if (errno != ENOENT || strchr(name, '/'))
            note(p->need, PFS_PG_MAYBE_NEEDED, "can't tell where %s is: %s", name,
                 strerrordesc_np(errno));
    } else if (st.st_dev != p->data.st_dev ||
               pfs_st_ino_branch(st.st_ino) != pfs_st_ino_branch(p->data.st_ino)) {
        note(p->need, PFS_PG_NEEDED, "%s is outside this branch", name);
    }
    return 0;
}

void pfs_pg_need_of_storage(const struct pfs_pg_cluster *c, const json_t *status,
                            struct pfs_pg_need *need)
{
    struct parts parts = {.need = need};
    struct pfs_pg_control control;
    int err;

    pfs_pg_owner_begin(c);
    err = stat(c->data, &parts.data) != 0 ? pfs_fail_errno(errno, "%s", c->data)
                                          : pfs_pg_cluster_each_part(c->data, check_part, &parts);
    pfs_pg_owner_end();
    if (err || pfs_pg_cluster_control(c, PFS_PG_CONTROL_ALL, &control))
        note(need, PFS_PG_MAYBE_NEEDED, "can't tell: %s", pfs_err_message());
    else if (status && control.block_bytes > pfs_json_uint(status, "page_size"))
        note(need, PFS_PG_NEEDED, "its pages of %u bytes are larger than the volume's",
             control.block_bytes);
    check_ptrace_access(c, status, need);
}

/* --- settings and slots ----------------------------------------------------------------------- */

bool pfs_pg_has_patroni(const struct pfs_pg_cluster *c)
{
    return pfs_exists(c->data, "patroni.dynamic.json");
}

/* Patroni's standbys are branches if it makes them by `pagefs ha mount`. */
static enum pfs_pg_need_level of_a_standby(const struct pfs_pg_cluster *c)
{
    return pfs_pg_has_patroni(c) ? PFS_PG_MAYBE_NEEDED : PFS_PG_NEEDED;
}

/* Logical decoding uses no images. A temporary slot counts as the connection that it belongs to. */
static void check_slot(const struct pfs_pg_cluster *c, const char *name, struct pfs_pg_need *need)
{
    struct pfs_slot slot;
    struct pfs_buf state;
    const int err =
        pfs_pg_config_read(&(struct pfs_pg_config_source){.cluster = c},
                           pfs_path("%s/pg_replslot/%s/state", c->data, name).s, &state);

    if (err || !pfs_slot_decode(state.data, state.len, &slot))
        note(need, PFS_PG_MAYBE_NEEDED, "can't read the replication slot %s", name);
    else if (slot.persistent && !slot.logical)
        note(need, of_a_standby(c), "the slot %s keeps WAL for a standby or an archive", name);
    else if (slot.persistent)
        note(need, PFS_PG_MAYBE_NEEDED, "the mount turns it on when the slot %s is read", name);
    pfs_buf_release(&state);
}

static void check_signs(const json_t *values, struct pfs_pg_need *need)
{
    static const struct {
        const char *name, *user;
        bool is_switch;
    } signs[] = {{"synchronous_standby_names", "standbys", false},
                 {"wal_keep_size", "standbys", false},
                 {"wal_keep_segments", "standbys", false},
                 {"wal_log_hints", "pg_rewind", true},
                 {"summarize_wal", "incremental backups", true}};

    for (unsigned i = 0; i < sizeof(signs) / sizeof(*signs); i++) {
        const char *value = pfs_pg_value(values, signs[i].name, "");
        const bool is_zero = *value == '0' && !strpbrk(value, "123456789");

        if (*value && !(signs[i].is_switch ? pfs_pg_value_is_off(value) : is_zero))
            note(need, PFS_PG_MAYBE_NEEDED, "%s is set, so %s may need it", signs[i].name,
                 signs[i].user);
    }
}

void pfs_pg_need_of_receivers(const struct pfs_pg_cluster *c, const json_t *values,
                              struct pfs_pg_need *need)
{
    const struct dirent *entry;
    DIR *dir;

    if (!pfs_pg_value_is_off(pfs_pg_value(values, "archive_mode", "off")))
        note(need, PFS_PG_NEEDED, "its WAL is archived, and may be restored where pages tear");
    check_signs(values, need);
    pfs_pg_owner_begin(c);
    dir = opendir(pfs_path("%s/pg_replslot", c->data).s);
    pfs_pg_owner_end();
    while (dir && (errno = 0, entry = readdir(dir)))
        if (!strchr(entry->d_name, '.'))
            check_slot(c, entry->d_name, need);
    if (errno)
        note(need, PFS_PG_MAYBE_NEEDED, "can't list its replication slots");
    if (dir)
        closedir(dir);
}

/* --- standbys that are connected -------------------------------------------------------------- */

bool pfs_pg_may_have_process(pid_t server, const char *title)
{
    struct pfs_proc_list processes = pfs_proc_list_processes();
    bool found = !processes.dir;

    for (pid_t pid; !found && pfs_proc_list_next(&processes, &pid);)
        found = pfs_proc_parent(pid) == server && strstr(text_of(pid, "cmdline").s, title);
    pfs_proc_list_close(&processes);
    return found;
}

static bool is_branch(const char *mount, const char *name)
{
    return *name && *name != '.' && !strchr(name, '/') &&
           pfs_exists(pfs_path("%s/branches", mount).s, name);
}

/* Postgres writes images while pg_basebackup runs. A replica of pagefs has a temporary slot and
 * the name of its branch; while it starts, pfs_pg_sql_hold_wal() has another, and receives nothing.
 * The server archives until its next start, whatever its files say. */
static void ask_server(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                       const char *mount, struct pfs_pg_need *need)
{
    static const char senders[] =
        "select application_name, temporary from pg_stat_replication "
        "left join pg_replication_slots on active_pid = pid "
        "where slot_type is distinct from 'logical' and application_name <> 'pg_basebackup' "
        "and (temporary and slot_name ~ '^pagefs_[0-9a-f]+$') is not true";
    struct pfs_pg_session *s;
    char mode[16];

    if (pfs_pg_sql_open_local(c, server, &s) ||
        pfs_pg_sql(s, "show archive_mode", NULL, mode, sizeof(mode)) ||
        pfs_pg_sql(s, senders, NULL, NULL, 0)) {
        note(need, of_a_standby(c), "it sends WAL, and doesn't tell to whom: %s",
             pfs_err_message());
        pfs_pg_sql_close(&s);
        return;
    }
    if (!pfs_pg_value_is_off(mode))
        note(need, PFS_PG_NEEDED, "its WAL is archived until it is started again");
    for (int i = 0; i < pfs_pg_sql_rows(s); i++) {
        const char *name = pfs_pg_sql_value(s, i, 0);

        if (*pfs_pg_sql_value(s, i, 1) == 't' && is_branch(mount, name))
            note(need, PFS_PG_MAYBE_NEEDED, "a base backup of the replica %s would need it", name);
        else
            note(need, of_a_standby(c), "%s receives its WAL, and may replay it where pages tear",
                 *name ? name : "a client");
    }
    pfs_pg_sql_close(&s);
}

/* --- standbys that are away ------------------------------------------------------------------- */

static bool is_loopback(const char *address)
{
    return !strcmp(address, "127.0.0.1/32") || !strcmp(address, "127.0.0.1") ||
           !strcmp(address, "::1/128") || !strcmp(address, "::1") || !strcmp(address, "localhost");
}

/* A line of pg_hba.conf: TYPE DATABASES USERS ADDRESS METHOD. Other files aren't followed, nor is
 * a line that is continued. */
static bool may_admit_standby(const char *at)
{
    struct pfs_path fields[5] = {0};
    bool replicates = false;

    for (unsigned i = 0; i < 5; at += *at == ',') {
        at += strspn(at, " \t\r");
        fields[i] = pfs_pg_config_token(&at);
        replicates |= i == 1 && (!strcmp(fields[i].s, "replication") || *fields[i].s == '@');
        if (strchr(fields[i].s, '\\') && !at[strspn(at, "\r")] && i <= 1)
            return true;
        i += *at != ',';
    }
    return strncmp(fields[0].s, "include", strlen("include")) == 0 ||
           (replicates && strcmp(fields[0].s, "local") != 0 && !is_loopback(fields[3].s) &&
            strcmp(fields[4].s, "reject") != 0);
}

/* A standby without a slot leaves no other trace while it is away. */
static void check_rules(const struct pfs_pg_cluster *c, const json_t *values,
                        struct pfs_pg_need *need)
{
    const struct pfs_path path =
        pfs_pg_config_beside(c->config, pfs_pg_value(values, "hba_file", "pg_hba.conf"));
    struct pfs_buf text;
    const int err = pfs_pg_config_read(&(struct pfs_pg_config_source){.cluster = c}, path.s, &text);
    char *rest = err ? NULL : (char *)text.data;

    if (err)
        note(need, PFS_PG_MAYBE_NEEDED, "can't tell who may replicate: %s", pfs_err_message());
    for (unsigned number = 1; rest; number++)
        if (may_admit_standby(strsep(&rest, "\n")))
            note(need, PFS_PG_MAYBE_NEEDED, "%s:%u may admit standbys", path.s, number);
    pfs_buf_release(&text);
}

void pfs_pg_need_of_remote_standbys(const struct pfs_pg_cluster *c, const json_t *values,
                                    const json_t *line, struct pfs_pg_need *need)
{
    const char *addresses = pfs_pg_value(line, "listen_addresses", "");

    if (*addresses && !is_loopback(addresses))
        check_rules(c, values, need);
}

void pfs_pg_need_of_later_standbys(struct pfs_pg_need *need)
{
    note(need, PFS_PG_MAYBE_NEEDED,
         "off is faster, but a standby made later with cp or rsync could be corrupted; "
         "--ignore " PFS_PG_TORN_PAGES " accepts that");
}

/* Every server has a checkpointer. If none is found, the titles aren't as they are expected. */
static bool may_send_wal(pid_t server)
{
    return pfs_pg_may_have_process(server, "walsender") ||
           pfs_pg_may_have_process(server, "archiver") ||
           !pfs_pg_may_have_process(server, "checkpointer");
}

void pfs_pg_need_of_standbys(const struct pfs_pg_cluster *c, const struct pfs_pg_server *server,
                             const json_t *values, const char *mount, struct pfs_pg_need *need)
{
    if (need->level < PFS_PG_NEEDED && server->pid && may_send_wal(server->pid))
        ask_server(c, server, mount, need);
    if (pfs_pg_has_patroni(c))
        note(need, PFS_PG_MAYBE_NEEDED, "Patroni's standbys and pg_rewind may need it");
    if (pfs_exists(c->data, "standby.signal") || pfs_exists(c->data, "recovery.conf"))
        note(need, PFS_PG_MAYBE_NEEDED, "it is a standby, and may have standbys once promoted");
    if (!server->pid && pfs_exists(c->data, "postmaster.pid"))
        note(need, PFS_PG_MAYBE_NEEDED, "its server has crashed, or runs where it can't be seen");
    check_rules(c, values, need);
}
