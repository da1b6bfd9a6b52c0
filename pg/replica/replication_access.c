#include "pg/replica/replication_access.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "base/replace_file.h"
#include "base/textfile.h"
#include "fs/client/compute_mount.h"
#include "fs/node/client_conf.h"
#include "fs/postgres/markers.h"
#include "pg/cluster/owner.h"
#include "pg/config/config_text.h"
#include "pg/config/config_values.h"
#include "pg/policy/default_tls.h"
#include "pg/sql/passwords.h"

/* "PASSWORD BRANCH". A copy that gets agents of its own thus gets another password. */
#define PASSWORD_FILE PFS_HA_PASSWORD_FILE
#define ADDED         "\n# Added by pagefs ha, for standbys on other hosts.\n"

/* --- rules and listening ---------------------------------------------------------------------- */

static bool is_this_host(const char *address)
{
    return strcmp(address, "localhost") == 0 || strcmp(address, "::1/128") == 0 ||
           (strncmp(address, "127.", 4) == 0 && !address[strspn(address, "0123456789./")]);
}

/* In doubt, a line is taken for a rule of the user's. */
static void judge_line(char *line, struct pfs_pg_rules *r)
{
    const char *field[4] = {""}; /* type, databases, roles, address */
    bool in_list = false;
    unsigned n = 0;
    char *rest;

    line[strcspn(line, "#")] = '\0';
    if (strstr(line, PFS_REPLICATION_ROLE)) {
        r->has_ours = true;
        return;
    }
    const bool may_replicate = strstr(line, "replication") || strpbrk(line, "@\\");

    for (char *word = strtok_r(line, " \t\r", &rest); word && n < 4;
         word = strtok_r(NULL, " \t\r", &rest)) {
        if (!in_list)
            field[n++] = word;
        in_list = word[strlen(word) - 1] == ',';
    }
    if (n == 0 || strcmp(field[0], "local") == 0 || (n == 4 && is_this_host(field[3])))
        return;
    r->any = true;
    r->replication |= may_replicate || strncmp(field[0], "host", 4) != 0;
}

struct pfs_pg_rules pfs_pg_rules_judge(char *text)
{
    struct pfs_pg_rules r = {0};

    while (text)
        judge_line(strsep(&text, "\n"), &r);
    return r;
}

static struct pfs_path hba_path(const struct pfs_pg_cluster *c, const json_t *values)
{
    return pfs_pg_config_beside(c->config, pfs_pg_value(values, "hba_file", "pg_hba.conf"));
}

static int read_rules(const struct pfs_pg_cluster *c, const char *path, struct pfs_pg_rules *out)
{
    struct pfs_buf text;
    const int err = pfs_pg_config_read(&(struct pfs_pg_config_source){.cluster = c}, path, &text);

    *out = pfs_pg_rules_judge(err ? NULL : (char *)text.data);
    pfs_buf_release(&text);
    return err;
}

static int append(const struct pfs_pg_cluster *c, const char *path, const char *text)
{
    struct pfs_path dir = pfs_path("%s", path), name = dir;
    int err;

    pfs_pg_owner_begin(c);
    err = pfs_pg_append_in(dirname(dir.s), basename(name.s), text);
    pfs_pg_owner_end();
    return err;
}

/* The rule comes last, since it says that all is done. */
static int open_up(const struct pfs_pg_cluster *c, const json_t *values, const char *hba,
                   const struct pfs_pg_rules *rules)
{
    const bool is_chosen = pfs_pg_value(values, "listen_addresses", NULL);
    int err = 0;

    if (!is_chosen && rules->any)
        pfs_log_warn("ha",
                     "standbys on other hosts need listen_addresses; set it yourself, since it "
                     "puts the other rules of %s into effect, too",
                     hba);
    else if (!is_chosen)
        err = append(c, c->config, ADDED "listen_addresses = '*'\n");
    if (!err && !(err = append(c, hba, ADDED PFS_REPLICATION_RULE)))
        pfs_log_info("ha", "%s now lets standbys in, as " PFS_REPLICATION_ROLE, hba);
    return err;
}

/* Agents of all releases have put hot_standby on the command line, also of a primary. */
int pfs_pg_access_adopt(const struct pfs_pg_cluster *c)
{
    json_t *last = pfs_pg_values_of_last_start(c);
    const bool has_had_agent = pfs_pg_value(last, "hot_standby", NULL);

    json_decref(last);
    return has_had_agent ? 0 : pfs_pg_append_as_owner(c, PFS_PG_ACCESS_MARK, "");
}

int pfs_pg_access_configure(const struct pfs_pg_cluster *c, const struct pfs_pg_settings *given)
{
    struct pfs_pg_rules rules;
    struct pfs_path hba;
    json_t *values;
    int err = pfs_pg_values_read(c, given, &values);

    if (err)
        return err;
    hba = hba_path(c, values);
    err = read_rules(c, hba.s, &rules);
    if (!err && !rules.has_ours && !rules.replication) {
        if (pfs_exists(c->data, PFS_PG_ACCESS_MARK))
            err = open_up(c, values, hba.s, &rules);
        else
            pfs_log_info("ha",
                         "%s doesn't admit standbys from other hosts; to have that set up, run "
                         "`touch %s/" PFS_PG_ACCESS_MARK
                         "` on the primary's host, and restart the agents",
                         hba.s, c->data);
    }
    json_decref(values);
    return err;
}

int pfs_pg_access_encrypt(const struct pfs_pg_cluster *c, struct pfs_pg_settings *settings)
{
    struct pfs_pg_rules rules;
    json_t *values;
    int err = pfs_pg_values_read(c, settings, &values);

    if (err)
        return err;
    err = read_rules(c, hba_path(c, values).s, &rules);
    if (!err && rules.has_ours && !pfs_pg_value(values, "ssl", NULL))
        err = pfs_pg_default_tls(c, settings);
    json_decref(values);
    return err;
}

/* --- the password ----------------------------------------------------------------------------- */

/* *out is "" if there is none for this branch. */
static int read_password(const char *root, const char *branch, struct pfs_pg_password *out)
{
    char name[256];
    FILE *f;
    int err = pfs_pg_read_as_owner(root, PASSWORD_FILE, &f);

    *out->s = '\0';
    if (err)
        return err == PFS_ENOENT ? 0 : err;
    if (fscanf(f, "%32[0-9a-f] %255[^\n]", out->s, name) != 2 || strcmp(name, branch) != 0)
        *out->s = '\0';
    if (ferror(f))
        err = pfs_fail_errno(errno, "%s/" PASSWORD_FILE, root);
    fclose(f);
    return err;
}

/* The root of a mount can't be replaced by a link, so this removes nothing elsewhere. */
static int remove_password(const char *root)
{
    const struct pfs_path path = pfs_path("%s/" PASSWORD_FILE, root);

    return unlink(path.s) == 0 || errno == ENOENT ? 0 : pfs_fail_errno(errno, "%s", path.s);
}

static int write_password(const char *root, const char *branch, const struct pfs_pg_password *p)
{
    int fd, err = remove_password(root);

    if (err || (err = pfs_pg_open_as_owner(root, PASSWORD_FILE, O_WRONLY | O_CREAT | O_EXCL, &fd)))
        return err;
    if (fchmod(fd, 0600) != 0 || dprintf(fd, "%s %s\n", p->s, branch) < 0 || fsync(fd) != 0)
        err = pfs_fail_errno(errno, "%s/" PASSWORD_FILE, root);
    close(fd);
    return err;
}

static int fail_without_secret(void)
{
    return pfs_fail(PFS_EPERM,
                    "standbys on other hosts need a secret. Give all hosts the same file, from "
                    "`(umask 077; openssl rand -hex 32 >/etc/pagefs/replication.secret)`, and "
                    "add `secret = /etc/pagefs/replication.secret` to " PFS_CLIENT_CONF);
}

/* Turn what the volume has into the role's password. */
static int add_secret(struct pfs_pg_password *password)
{
    struct pfs_client_conf conf;
    struct pfs_buf text;
    int err = pfs_client_conf_read(&conf);

    if (err)
        return err;
    if (!*conf.secret.s)
        return fail_without_secret();
    pfs_buf_init(&text, 64 << 10);
    if (!(err = pfs_textfile_read(conf.secret.s, &text))) {
        const char *secret = pfs_textfile_trim((char *)text.data);

        err = *secret ? pfs_pg_password_mix(password, secret)
                      : pfs_fail(PFS_EINVAL, "%s has no secret", conf.secret.s);
    }
    pfs_textfile_wipe(&text);
    return err;
}

/* verb: "create" or "alter". password: in SQL. The commit must not wait for synchronous standbys,
 * which wait for this role. */
static int write_role(struct pfs_pg_session *conn, const char *verb, const char *password)
{
    const struct pfs_path sql =
        pfs_path("set local synchronous_commit = local; set local lock_timeout = '2s'; "
                 "%s role " PFS_REPLICATION_ROLE " login replication password %s",
                 verb, password);

    return pfs_pg_sql_run(conn, sql.s, 0, NULL);
}

/* *has_secret is false if this host has no secret. The role then loses its password. */
static int set_role(struct pfs_pg_session *conn, struct pfs_pg_password password, bool *has_secret)
{
    struct pfs_pg_verifier verifier;
    char has_password[2]; /* "" if the role doesn't exist */
    int err = pfs_pg_sql(conn, "select rolpassword is not null from pg_authid where rolname = $1",
                         PFS_REPLICATION_ROLE, has_password, sizeof(has_password));

    if (err)
        return err;
    err = add_secret(&password);
    *has_secret = err != PFS_EPERM;
    if (!*has_secret)
        return *has_password == 't' ? write_role(conn, "alter", "null") : 0;
    if (err || (err = pfs_pg_password_verifier(password.s, &verifier)))
        return err;
    return write_role(conn, *has_password ? "alter" : "create", pfs_path("'%s'", verifier.s).s);
}

int pfs_pg_access_grant(const struct pfs_pg_cluster *c, struct pfs_pg_session *conn,
                        const char *root, const char *branch)
{
    struct pfs_pg_password password;
    struct pfs_pg_rules rules;
    struct pfs_path hba;
    bool has_secret;
    int err;

    if ((err = pfs_pg_sql(conn, "show hba_file", NULL, hba.s, sizeof(hba.s))) ||
        (err = read_rules(c, hba.s, &rules)))
        return err;
    if (!rules.has_ours)
        return remove_password(root);
    if ((err = read_password(root, branch, &password)))
        return err;
    const bool is_new = !*password.s;

    /* The file is written without a secret, too: it tells standbys that they need one. */
    if ((is_new && (err = pfs_pg_password_make(&password))) ||
        (err = set_role(conn, password, &has_secret)) ||
        (is_new && (err = write_password(root, branch, &password))))
        return err;
    return has_secret ? 0 : fail_without_secret();
}

/* Only root can change the directory. A standby that runs may read the file at any moment. */
static int write_passfile(const struct pfs_pg_cluster *c, const char *path, const char *password)
{
    const struct pfs_replace_options options = {
        .access = {.mode = 0600, .sets_owner = true, .uid = c->uid, .gid = c->gid},
        .skips_sync = true, /* the runtime directory doesn't outlast a reboot */
    };
    const struct pfs_path line = pfs_path("*:*:*:" PFS_REPLICATION_ROLE ":%s\n", password);
    struct pfs_path dir = pfs_path("%s", path), name = dir;

    return pfs_replace_file(dirname(dir.s), basename(name.s), line.s, &options);
}

int pfs_pg_access_login(const struct pfs_pg_cluster *c, const char *root, const char *branch,
                        struct pfs_path *conninfo)
{
    struct pfs_pg_password password = {""};
    struct pfs_path passfile;
    int err = geteuid() == 0 ? read_password(root, branch, &password) : 0;

    if (err || !*password.s || (err = add_secret(&password)))
        return err;
    passfile = pfs_runtime_path("replication", c->data);
    if ((err = write_passfile(c, passfile.s, password.s)))
        return err;
    pfs_pg_conninfo_add(conninfo, "user", PFS_REPLICATION_ROLE);
    pfs_pg_conninfo_add(conninfo, "passfile", passfile.s);
    return 0;
}
