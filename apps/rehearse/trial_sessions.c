/* Logs in as the application's roles, runs single trials, and records their failures (trials.h). */
#include <stdlib.h>

#include "apps/rehearse/trials.h"
#include "base/checksum.h"
#include "base/embed.h"
#include "pg/wire/protocol.h"

#define READER "pagefs_rehearsal_reader"

PFS_EMBED(list_roles, "apps/rehearse/application_roles.sql");

/* --- failures --------------------------------------------------------------------------------- */

static bool is_same_failure(const struct pfs_failed_trial *a, const struct pfs_failed_trial *b)
{
    return strcmp(a->object, b->object) == 0 && strcmp(a->sqlstate, b->sqlstate) == 0 &&
           a->message_hash == b->message_hash && !a->key && !b->key;
}

void pfs_trials_record(struct pfs_trials *t, struct pfs_existing_table *table,
                       struct pfs_failed_trial f)
{
    struct pfs_failed_trial **tail = &t->r->facts.failed_trials;

    pfs_rehearsal_list_table(t->r, table);
    f.table = table ? &table->facts : NULL;
    f.object = table ? pfs_whole_table(f.table)->known_as : pfs_rehearsal_text(t->r, f.object);
    f.message_hash = pfs_hash(f.message, strlen(f.message), 0);
    for (; *tail; tail = &(*tail)->next) {
        if (!is_same_failure(*tail, &f))
            continue;
        if (!(*tail)->broken_part)
            (*tail)->broken_part = f.broken_part;
        return;
    }
    f.action = pfs_rehearsal_text(t->r, f.action);
    f.sqlstate = pfs_rehearsal_text(t->r, f.sqlstate);
    f.key = f.key ? pfs_rehearsal_text(t->r, f.key) : NULL;
    /* Without a role, the message is ours and has no value. */
    f.message = f.role && t->r->config->hides_values ? NULL : pfs_rehearsal_text(t->r, f.message);
    *tail = pfs_rehearsal_alloc(t->r, sizeof(f));
    if (*tail)
        **tail = f;
}

bool pfs_trials_has_failure(const struct pfs_trials *t, const struct pfs_existing_table *table,
                            const char *sqlstate)
{
    for (const struct pfs_failed_trial *f = t->r->facts.failed_trials; f; f = f->next)
        if (f->table == &table->facts && strcmp(f->sqlstate, sqlstate) == 0)
            return true;
    return false;
}

void pfs_trials_note_untried(struct pfs_trials *t, struct pfs_existing_table *table,
                             const char *why)
{
    pfs_rehearsal_list_table(t->r, table);
    table->facts.untried = why;
}

/* --- roles ------------------------------------------------------------------------------------ */

/* Errors: it can't run trials on the baseline, so nothing can be said about it. */
static int add_role(struct pfs_trials *t, const char *oid, const char *name)
{
    struct pfs_trial_role *role = &t->roles[t->n_roles];
    int err = pfs_comparison_connect(t->c, PFS_BASELINE, name, &role->sql[PFS_BASELINE]);

    role->name = pfs_rehearsal_text(t->r, name ? name : t->r->user.s);
    if (!err)
        err = pfs_pg_sql_run(role->sql[PFS_BASELINE], "do 'begin end'", 0, NULL);
    if (err) {
        pfs_pg_sql_close(&role->sql[PFS_BASELINE]);
        return pfs_context(err, "acting as role %s", role->name);
    }
    if (pfs_comparison_connect(t->c, PFS_MIGRATED, name, &role->sql[PFS_MIGRATED])) {
        pfs_trials_record(
            t, NULL,
            (struct pfs_failed_trial){.role = role->name,
                                      .object = t->r->database.s,
                                      .action = "logging in",
                                      .sqlstate = "08004", /* the server rejects a connection */
                                      .message = pfs_err_message(),
                                      .broken_part = "logins"});
        pfs_pg_sql_close(&role->sql[PFS_BASELINE]);
        return 0;
    }
    role->oid = (uint32_t)strtoul(oid, NULL, 10);
    t->n_roles++;
    return 0;
}

static int log_in(struct pfs_trials *t)
{
    struct pfs_pg_session *s = t->c->sql[PFS_BASELINE];
    const char *as_others = t->r->config->copy.superuser ? "true" : "false";
    int err = pfs_pg_sql_run(s, list_roles, 1, &as_others);

    for (int row = 0; !err && row < pfs_pg_sql_rows(s) && row < PFS_TRIAL_ROLES_MAX; row++)
        err = add_role(t, pfs_pg_sql_value(s, row, 0), pfs_pg_sql_nullable(s, row, 1));
    return err;
}

/* Make a role on the baseline that can read all rows. A superuser mustn't, since that runs the
 * casts and domain checks of the tables' owners. Before Postgres 14 this fails. */
static bool create_reader(const struct pfs_trials *t)
{
    const char *superuser = t->r->config->copy.superuser;
    struct pfs_pg_session *s;

    if (!superuser || pfs_comparison_connect(t->c, PFS_BASELINE, superuser, &s))
        return false;
    const int err = pfs_pg_sql_run(
        s, "create role " READER " login bypassrls in role pg_read_all_data", 0, NULL);

    pfs_pg_sql_close(&s);
    return !err;
}

static int open_reader(struct pfs_trials *t)
{
    int err = 0;

    if (!create_reader(t) || pfs_comparison_connect(t->c, PFS_BASELINE, READER, &t->reader))
        err = pfs_comparison_connect(t->c, PFS_BASELINE, NULL, &t->reader);
    return err ? err : pfs_pg_sql_run(t->reader, PFS_PG_TEXT_SETTINGS, 0, NULL);
}

int pfs_trials_open(struct pfs_trials *t)
{
    const int err = log_in(t);

    return err ? err : open_reader(t);
}

void pfs_trials_close(struct pfs_trials *t)
{
    for (unsigned i = 0; i < t->n_roles; i++) {
        pfs_pg_sql_close(&t->roles[i].sql[PFS_BASELINE]);
        pfs_pg_sql_close(&t->roles[i].sql[PFS_MIGRATED]);
    }
    pfs_pg_sql_close(&t->reader);
}

/* --- statements ------------------------------------------------------------------------------- */

int pfs_trial_run(struct pfs_pg_session *s, const char *statement, unsigned limit_ms,
                  struct pfs_trial_result *out, json_t **stored)
{
    const int err = pfs_pg_sql_runf(
        s, "begin; set local statement_timeout = %u; %s; set constraints all immediate%s", limit_ms,
        statement,
        stored ? "; select pg_catalog.current_setting('pagefs.stored', true)" : "; rollback");

    if (stored)
        *stored = err ? NULL : json_loads(pfs_pg_sql_value(s, 0, 0), 0, NULL);
    snprintf(out->sqlstate, sizeof(out->sqlstate), "%s", err ? pfs_pg_sql_state(s) : "");
    if (err && !*out->sqlstate)
        return err;
    out->message = pfs_path("%.1000s", pfs_pg_sql_primary_message(s));
    return err || stored ? pfs_pg_sql_run(s, "rollback", 0, NULL) : 0;
}

bool pfs_trial_timed_out(const struct pfs_trial_result *result)
{
    return strcmp(result->sqlstate, PFS_SQLSTATE_QUERY_CANCELED) == 0;
}

bool pfs_trial_has_failed(const struct pfs_trial_result *result)
{
    return *result->sqlstate && !pfs_trial_timed_out(result);
}
