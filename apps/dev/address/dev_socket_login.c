/* Writes the authentication rules that let a worktree's proxy (dev_address.h) log in through the
 * server's socket, after the proxy has checked the client's password itself. The rules name each
 * role, since pg_ident.conf has no "all" before Postgres 16. The system users in the rules gain
 * nothing: each is already a superuser of the server, or root. */
#include <errno.h>
#include <pwd.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "apps/dev/dev_database.h"
#include "base/textfile.h"
#include "pg/cluster/owner.h"
#include "pg/sql/sql.h"

#define RULES_MAX (16 << 20) /* bytes of one file */
#define ALL_RULE  "local all,replication all trust # pagefs dev\n"

/* Quoted as in these files. Left out are names that would be read as a regular expression, as a
 * reference to one, or as two lines. */
static const char roles_sql[] =
    "select '\"' || replace(rolname, '\"', '\"\"') || '\"' from pg_roles "
    "where (rolname !~ '^pg_' or rolname = $1) "
    "and rolname !~ E'^/|\\\\\\\\1|[\\n\\r]' order by oid";

typedef struct pfs_path rules_cb(const struct pfs_pg_cluster *c, const char *quoted_role);

static struct pfs_path ident_rules(const struct pfs_pg_cluster *c, const char *role)
{
    const struct passwd *me = getpwuid(geteuid());

    return pfs_path("pagefs_dev \"%s\" %s\npagefs_dev \"%s\" %s\n", c->user, role,
                    me ? me->pw_name : c->user, role);
}

static struct pfs_path hba_rules(const struct pfs_pg_cluster *c, const char *role)
{
    (void)c;
    return pfs_path("local all,replication %s peer map=pagefs_dev\n", role);
}

/* Put the missing rules at the top of a file. The session has the result of roles_sql. */
static int add_rules(const struct pfs_pg_cluster *c, const struct pfs_pg_session *roles,
                     const char *file, rules_cb *rules_for, bool *is_changed)
{
    struct pfs_buf old, text;
    int err;

    pfs_buf_init(&old, RULES_MAX);
    pfs_buf_init(&text, RULES_MAX);
    err = pfs_textfile_read_in(c->data, file, &old);
    for (int i = 0; !err && i < pfs_pg_sql_rows(roles); i++) {
        const struct pfs_path rules = rules_for(c, pfs_pg_sql_value(roles, i, 0));

        if (!strstr((char *)old.data, rules.s))
            err = pfs_buf_add(&text, rules.s, strlen(rules.s));
    }
    if (!err && text.len > 0) {
        *is_changed = true;
        err = pfs_buf_add(&text, old.data, strlen((char *)old.data) + 1);
        if (!err)
            err = pfs_pg_replace_as_owner(c, file, (char *)text.data);
    }
    pfs_buf_release(&old);
    pfs_buf_release(&text);
    return err;
}

int dev_login_by_socket(const struct pfs_pg_started *at, const char *role)
{
    const struct pfs_pg_cluster *c = &at->cluster;
    struct pfs_pg_session *s;
    bool is_changed = false;
    const struct pfs_dev_server server = dev_server_of(at);
    int err = pfs_dev_connect(&server, "template1", &s);

    if (!err)
        err = pfs_pg_sql(s, roles_sql, role, NULL, 0);
    if (!err)
        err = add_rules(c, s, "pg_ident.conf", ident_rules, &is_changed);
    if (!err)
        err = add_rules(c, s, "pg_hba.conf", hba_rules, &is_changed);
    /* The postmaster has the signal on return, and takes it before the next connection. */
    if (!err && is_changed)
        err = pfs_pg_sql(s, "select pg_reload_conf()", NULL, NULL, 0);
    pfs_pg_sql_close(&s);
    return err;
}

int dev_login_all_by_socket(const struct pfs_pg_started *at)
{
    const struct pfs_pg_cluster *c = &at->cluster;
    struct pfs_buf text;
    int err;

    pfs_buf_init(&text, RULES_MAX);
    err = pfs_buf_add(&text, ALL_RULE, strlen(ALL_RULE));
    if (!err)
        err = pfs_textfile_read_in(c->data, "pg_hba.conf", &text);
    if (!err)
        err = pfs_pg_replace_as_owner(c, "pg_hba.conf", (char *)text.data);
    pfs_buf_release(&text);
    if (!err && kill(at->server.pid, SIGHUP) != 0)
        err = pfs_fail_errno(errno, "reloading the server's rules");
    return err;
}
