#include "apps/mask/mask.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/beneath.h"
#include "base/buf.h"
#include "base/embed.h"
#include "base/remove_tree.h"
#include "pg/cluster/owner.h"
#include "pg/config/config_values.h"
#include "pg/replica/pg_replica.h"

PFS_EMBED(mask_clean, "apps/mask/mask_clean.sql");
PFS_EMBED(mask_extensions, "apps/mask/mask_extensions.sql");
PFS_EMBED(mask_extras, "apps/mask/mask_extras.sql");
PFS_EMBED(mask_tools, "apps/mask/mask_tools.sql");
PFS_EMBED(mask_directives, "apps/mask/mask_directives.sql");
PFS_EMBED(mask_catalog, "apps/mask/mask_catalog.sql");
PFS_EMBED(mask_vocabulary, "apps/mask/mask_vocabulary.sql");
PFS_EMBED(mask_redact, "apps/mask/mask_redact.sql");
PFS_EMBED(mask_values, "apps/mask/mask_values.sql");
PFS_EMBED(mask_rules, "apps/mask/mask_rules.sql");
PFS_EMBED(mask_constraints, "apps/mask/mask_constraints.sql");
PFS_EMBED(mask_rewrite, "apps/mask/mask_rewrite.sql");
PFS_EMBED(mask_check, "apps/mask/mask_check.sql");
PFS_EMBED(mask_guess, "apps/mask/mask_guess.sql");
PFS_EMBED(mask_marks, "apps/mask/mask_marks.sql");
PFS_EMBED(mask_model, "apps/undo/data_model.sql");
PFS_EMBED(mask_draft, "apps/mask/mask_draft.sql");
PFS_EMBED(mask_layout, "apps/mask/mask_layout.sql");

/* --- as a superuser --------------------------------------------------------------------------- */

static int alter_role(const struct pfs_db_login *l, const char *database, const char *how)
{
    struct pfs_pg_session *s;
    int err = pfs_db_open_as_admin(l, database, &s);

    if (!err)
        err = pfs_pg_sql(s, pfs_path("alter role %s %s", l->role.s, how).s, NULL, NULL, 0);
    pfs_pg_sql_close(&s);
    return err;
}

/* The statements that give the new template1 the extensions of a database. */
static int list_extensions(const struct pfs_db_login *l, const char *database, struct pfs_buf *out)
{
    struct pfs_pg_session *s;
    int err = pfs_db_open_as_admin(l, database, &s);

    if (!err)
        err = pfs_db_query_texts(s, mask_extensions, NULL, out);
    pfs_pg_sql_close(&s);
    return err;
}

/* Some extensions, such as pg_cron, can exist in only one database. They are left out. */
static int create_extensions(const struct pfs_db_login *l, const struct pfs_buf *texts)
{
    struct pfs_pg_session *s;
    int err;

    if (texts->len == 0)
        return 0;
    err = pfs_db_open_as_admin(l, "template1", &s);
    for (size_t at = 0; !err && at < texts->len; at += strlen((char *)texts->data + at) + 1)
        (void)!pfs_pg_sql_run(s, (char *)texts->data + at, 0, NULL);
    if (!err)
        err = pfs_db_role_hand_over(l, s);
    pfs_pg_sql_close(&s);
    return err;
}

static int clean_cluster(const struct pfs_db_login *l, const char *database)
{
    struct pfs_buf of_template = {0}, of_database = {0};
    struct pfs_pg_session *s = NULL;
    int err;

    (void)!list_extensions(l, "template1", &of_template); /* a cluster needn't have that */
    if (!(err = list_extensions(l, database, &of_database)) &&
        !(err = pfs_db_open_as_admin(l, database, &s)) &&
        !(err = pfs_db_run_generated(s, mask_clean, l->role.s)) &&
        !(err = create_extensions(l, &of_template)))
        err = create_extensions(l, &of_database);
    pfs_pg_sql_close(&s);
    pfs_buf_release(&of_template);
    pfs_buf_release(&of_database);
    return err;
}

/* The columns of mask_extras.sql. */
enum { EXTRA_NAME, EXTRA_READER, EXTRA_STATEMENT, EXTRA_SETTING, EXTRA_VALUE };

/* In the encoding of the role's session, which gets the names. */
static int open_for_extras(const struct pfs_db_login *l, const char *database,
                           struct pfs_pg_session **s)
{
    const int err = pfs_db_open_as_admin(l, database, s);

    return err ? err
               : pfs_pg_sql_run(*s,
                                "set client_encoding = utf8; set standard_conforming_strings = on; "
                                "set jit = off",
                                0, NULL);
}

/* Postgres reads postgresql.auto.conf last, wherever the other files are. */
static int empty_extra(const struct pfs_db_login *l, struct pfs_pg_session *admin,
                       const struct pfs_pg_session *list, int row)
{
    const char *setting = pfs_pg_sql_value(list, row, EXTRA_SETTING);
    int err = pfs_pg_sql_run(admin, pfs_pg_sql_value(list, row, EXTRA_STATEMENT), 0, NULL);

    if (!err && *setting)
        err = pfs_pg_values_change(&l->cluster, setting, NULL,
                                   pfs_pg_sql_value(list, row, EXTRA_VALUE));
    return err ? pfs_context(err, "emptying %s", pfs_pg_sql_value(list, row, EXTRA_NAME)) : 0;
}

/* Show each extra to the role's session `s`. If `empties`, empty those that the mask doesn't keep.
 * The mask's author controls that session, so it only answers yes or no. */
static int visit_extras(const struct pfs_db_login *l, const char *database,
                        struct pfs_pg_session *s, bool empties)
{
    struct pfs_pg_session *list = NULL, *admin = NULL;
    int err = open_for_extras(l, database, &list);

    if (!err)
        err = pfs_pg_sql_run(list, mask_extras, 0, NULL);
    if (!err && empties)
        err = open_for_extras(l, database, &admin);
    for (int row = 0; !err && row < pfs_pg_sql_rows(list); row++) {
        const char *const args[] = {pfs_pg_sql_value(list, row, EXTRA_NAME),
                                    pfs_pg_sql_value(list, row, EXTRA_READER)};

        err = pfs_pg_sql_run(s, "select pg_temp.note_extra($1, $2)", 2, args);
        if (!err && empties && *pfs_pg_sql_value(s, 0, 0) == 't')
            err = empty_extra(l, admin, list, row);
    }
    pfs_pg_sql_close(&admin);
    pfs_pg_sql_close(&list);
    return err;
}

/* --- as the role ------------------------------------------------------------------------------ */

static int run_each(struct pfs_pg_session *s, const char *const *texts)
{
    int err = 0;

    while (!err && *texts)
        err = pfs_pg_sql_run(s, *texts++, 0, NULL);
    return err;
}

static int open_tools(const struct pfs_db_login *l, const char *database, struct pfs_pg_session **s)
{
    const int err = pfs_db_open_as_role(l, database, s);

    return err ? err
               : run_each(*s, PFS_ARGS(mask_tools, mask_directives, mask_catalog, mask_check));
}

static int copy_value(const struct pfs_pg_session *s, char **out)
{
    *out = strdup(pfs_pg_sql_value(s, 0, 0));
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int blame_mask(const struct pfs_pg_session *s, int err, const char *what)
{
    return pfs_context(*pfs_pg_sql_state(s) ? PFS_EINVAL : err, "%s", what);
}

/* Neither triggers nor foreign keys may act. Before Postgres 15, only a superuser can say so. */
static int apply_rules(const struct pfs_db_login *l, const char *database, const struct pfs_mask *m,
                       struct pfs_pg_session **s)
{
    const char *const args[] = {m->text, m->key.s};
    int err;

    if (!*m->key.s)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    if ((err = alter_role(l, database, "set session_replication_role = replica")) ||
        (err = open_tools(l, database, s)) ||
        (err = alter_role(l, database, "reset session_replication_role")) ||
        (err = run_each(*s, PFS_ARGS(mask_vocabulary, mask_values, mask_redact, mask_rules,
                                     mask_constraints, mask_rewrite))))
        return err;
    err = pfs_pg_sql_run(*s, "call pg_temp.apply_rules($1, $2)", 2, args);
    return err ? blame_mask(*s, err, "the mask's rules have failed")
               : pfs_db_run_generated(*s, "table mask_compaction", NULL);
}

/* The script has a session of its own. Policies must not hide rows from it: without row_security,
 * that is an error. */
static int run_script(const struct pfs_db_login *l, const char *database, const char *script)
{
    struct pfs_pg_session *s;
    int err = pfs_db_open_as_role(l, database, &s);

    if (!err && !(err = pfs_pg_sql(s, "set row_security = off", NULL, NULL, 0)) &&
        (err = pfs_pg_sql_script(s, script)))
        err = blame_mask(s, err, "the mask's script has failed");
    pfs_pg_sql_close(&s);
    return err;
}

static int apply_script(const struct pfs_db_login *l, const char *database, struct pfs_mask *m,
                        struct pfs_pg_session **s)
{
    char xid[24], changed[2];
    int err;

    if ((err = open_tools(l, database, s)))
        return err;
    if ((err = pfs_pg_sql(*s, "call pg_temp.read_script($1)", m->text, NULL, 0)))
        return blame_mask(*s, err, "the mask's script has failed");
    if ((err = pfs_pg_sql(*s, "select pg_temp.compare_columns($1)", m->known, NULL, 0)) ||
        (!*m->known && (err = copy_value(*s, &m->columns))) ||
        (err = run_each(*s,
                        PFS_ARGS("call pg_temp.lift_policies()", "call pg_temp.take_samples(false)",
                                 "call pg_temp.restore_schema()"))) ||
        (err = pfs_pg_sql(*s, "select txid_current()", NULL, xid, sizeof(xid))) ||
        (err = run_script(l, database, m->text)) ||
        (err = pfs_pg_sql(*s, "select pg_temp.has_commits($1)", xid, changed, sizeof(changed))))
        return err;
    return *changed == 't'
               ? 0
               : pfs_fail(PFS_EINVAL,
                          "the mask's script has changed nothing in database '%s', so it masks "
                          "nothing: check its conditions, and that it doesn't roll back",
                          database);
}

static int refuse_findings(struct pfs_pg_session *s, bool has_rules)
{
    const int err =
        pfs_pg_sql(s, "select pg_temp.open_findings($1)", has_rules ? "" : "-- pagefs: ", NULL, 0);

    if (err || !*pfs_pg_sql_value(s, 0, 0))
        return err;
    return pfs_fail_lines(PFS_EINVAL,
                          "the mask has failed its check. Mask what these lines name; or, if it "
                          "may be handed out, add its line to the mask:",
                          pfs_pg_sql_value(s, 0, 0));
}

/* Materialized views are searched, too, so they are refreshed first. */
static int clean_and_check(const struct pfs_db_login *l, const char *database,
                           struct pfs_pg_session *s, bool has_rules)
{
    int err = visit_extras(l, database, s, true);

    if (!err)
        err = clean_cluster(l, database);
    if (!err)
        err = pfs_pg_sql(s, "call pg_temp.refresh_views()", NULL, NULL, 0);
    if (err)
        return pfs_context(err, "cleaning up after the mask");
    err = pfs_pg_sql(s, "call pg_temp.check_result($1)", has_rules ? "t" : "f", NULL, 0);
    return err ? blame_mask(s, err, "the mask has failed its check")
               : refuse_findings(s, has_rules);
}

/* If it may, the role bypasses row security, as the superusers did whose views it refreshes. */
int pfs_mask_run(const struct pfs_db_login *l, const char *database, struct pfs_mask *m)
{
    const bool has_rules = m->text[strspn(m->text, " \t\r\n")] == '#';
    struct pfs_pg_session *s = NULL;
    int err = l->may_bypass ? alter_role(l, database, "bypassrls") : 0;

    if (!err && has_rules && !(m->columns = strdup(""))) /* a later script starts anew */
        err = pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = has_rules ? apply_rules(l, database, m, &s) : apply_script(l, database, m, &s);
    if (!err)
        err = clean_and_check(l, database, s, has_rules);
    if (!err)
        err = pfs_pg_sql(s, "select pg_temp.warnings()", NULL, m->warning.s, sizeof(m->warning.s));
    if (!err && (err = run_each(s, PFS_ARGS("discard temp", "vacuum (analyze)"))))
        pfs_context(err, "cleaning up after the mask");
    pfs_pg_sql_close(&s);
    return err || *l->roles.s ? err : alter_role(l, database, "nobypassrls");
}

int pfs_mask_draft(const struct pfs_db_login *l, const char *database, char **text)
{
    struct pfs_pg_session *s;
    int err = open_tools(l, database, &s);

    if (!err)
        err = visit_extras(l, database, s, false);
    if (!err)
        err = run_each(s, PFS_ARGS(mask_vocabulary, mask_values, mask_redact, mask_guess,
                                   mask_marks, mask_model, mask_draft, mask_layout,
                                   "call pg_temp.guess_all()", "table mask_draft"));
    if (!err)
        err = copy_value(s, text);
    pfs_pg_sql_close(&s);
    return err;
}

/* --- files ------------------------------------------------------------------------------------ */

/* Links aren't followed: they may lead to the original's logs. */
static int remove_files(const struct pfs_pg_cluster *c)
{
    static const char *const dirs[] = {"pg_stat", "pg_stat_tmp", "log", "pg_log", NULL};
    int err = pfs_pg_remove_as_owner(c, PFS_PG_SERVER_LOG);

    for (const char *const *dir = dirs; *dir && !err; dir++)
        err = pfs_remove_contents(pfs_path("%s/%s", c->data, *dir).s);
    return err;
}

/* After anything but a clean shutdown, the last commits might be lost. */
int pfs_mask_finish(const struct pfs_pg_cluster *c)
{
    struct pfs_pg_control control;
    int err = pfs_pg_cluster_control(c, PFS_PG_CONTROL_HEAD, &control);

    if (!err && control.state != PFS_PG_SHUT_DOWN)
        return pfs_fail(PFS_EIO, "the masked server wasn't shut down cleanly");
    if (!err)
        err = pfs_pg_owner_run(c, remove_files);
    if (!err)
        err = pfs_pg_replace_as_owner(c, PFS_PG_MASKED_MARK,
                                      pfs_path("%016llx\n", (unsigned long long)pfs_random_id()).s);
    return err ? err : pfs_pg_cluster_sync(c);
}
