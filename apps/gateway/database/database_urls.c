/* Ends a database's URLs when a token that has obtained one is revoked or expires (rule 9 in
 * database_impl.h). All URLs of a database derive from one password, so they end together:
 *
 *     step            who           what holds afterwards
 *     is_revoked      the watcher   the port admits nobody, and the server is shutting down
 *     rotation        the holder    no server runs; the record has a new password, and no tokens
 *     new passwords   next start    the cluster has the record's passwords, and admits clients
 *
 * The last step needs a server, so it waits for a client: a token may have obtained the URLs of
 * hundreds of sleeping databases. Another process may revoke a token, so the watcher polls. */
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "apps/gateway/database/database_impl.h"
#include "apps/gateway/token_store.h"
#include "base/log.h"

#define NO_TOKEN "revoked" /* in place of the id of a token that no longer exists */

/* --- the record ------------------------------------------------------------------------------- */

static int add_token(struct pfs_db *db, const char *id)
{
    struct pfs_db_record r = db->record;
    char *list;
    int err;

    if (pfs_role_list_has(r.url_tokens, id))
        return 0;
    if (asprintf(&list, "%s%s%s", r.url_tokens, *r.url_tokens ? "," : "", id) < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    r.url_tokens = list;
    err = pfs_db_save(db, &r);
    free(list);
    return err;
}

/* The call may have begun long ago, so the token is checked again. It is recorded first, so that a
 * revocation either finds it in the record, or is noticed here. */
int pfs_db_urls_give(struct pfs_db *db, const struct pfs_db_caller *caller)
{
    const int err = add_token(db, caller->token_id);

    return err ? err : pfs_tokens_check(db->all->config.state_dir, caller->token_id);
}

int pfs_db_urls_end(struct pfs_db *db)
{
    struct pfs_db_record r = db->record;
    int err;

    r.rotations++;
    r.has_old_passwords = true;
    r.url_tokens = "";
    if ((err = pfs_db_save(db, &r)))
        return err;
    pthread_mutex_lock(&db->all->mu);
    db->is_revoked = false;
    pthread_mutex_unlock(&db->all->mu);
    return 0;
}

int pfs_db_urls_end_if_revoked(struct pfs_db *db)
{
    bool is_revoked;

    pthread_mutex_lock(&db->all->mu);
    is_revoked = db->is_revoked;
    pthread_mutex_unlock(&db->all->mu);
    if (!is_revoked || !pfs_db_exists(db))
        return 0;
    pfs_log_info("db", "database '%s' gets a new URL, since a token that had its URL has ended",
                 pfs_db_decode(db->branch).s);
    pfs_db_server_stop(db, SIGINT);
    return pfs_db_urls_end(db);
}

struct token_search {
    const struct pfs_db_record *record;
    struct pfs_path id;
};

static int match_creator(void *ctx, struct pfs_token *token)
{
    struct token_search *s = ctx;

    if (strcmp(token->name, s->record->created_by) == 0)
        s->id = pfs_path("%s", token->id);
    return 0;
}

int pfs_db_urls_upgrade(struct pfs_db *db)
{
    struct token_search s = {&db->record, {NO_TOKEN}};
    int err;

    if (json_object_get(db->record.storage, "url_tokens") || !pfs_db_exists(db) ||
        *db->record.login || db->record.replicas)
        return 0;
    err = pfs_tokens_each(db->all->config.state_dir, match_creator, &s);
    return err ? err : add_token(db, s.id.s);
}

/* --- the watcher ------------------------------------------------------------------------------ */

/* The ids of all tokens that have a URL, as the keys of an object. */
static json_t *list_tokens(struct pfs_databases *d)
{
    json_t *ids = json_object();
    struct pfs_path id;

    pthread_mutex_lock(&d->mu);
    for (size_t i = 0; i < d->n; i++) {
        const char *list = pfs_db_exists(d->dbs[i]) ? d->dbs[i]->record.url_tokens : "";

        while (pfs_role_list_next(&list, &id))
            json_object_set_new(ids, id.s, json_null());
    }
    pthread_mutex_unlock(&d->mu);
    return ids;
}

/* A holder may be busy for long, so the sessions are ended without waiting for it. */
static void close_databases_of(struct pfs_databases *d, const char *id)
{
    pthread_mutex_lock(&d->mu);
    for (size_t i = 0; i < d->n; i++) {
        struct pfs_db *db = d->dbs[i];

        if (db->is_revoked || !pfs_db_exists(db) || !pfs_role_list_has(db->record.url_tokens, id))
            continue;
        db->is_revoked = true;
        if (db->server == PFS_DB_RUNNING)
            pfs_db_server_signal(db, SIGINT);
    }
    pthread_mutex_unlock(&d->mu);
}

void pfs_db_urls_check(struct pfs_databases *d)
{
    json_t *ids = list_tokens(d), *unused;
    const char *id;

    json_object_foreach(ids, id, unused) {
        if (pfs_tokens_check(d->config.state_dir, id) == PFS_EACCES)
            close_databases_of(d, id);
    }
    json_decref(ids);
}
