/* Runs a rehearsal: surveys the tables, serves each connection of the migration in its own thread,
 * and surveys the tables again. */
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/rehearse/comparison.h"
#include "base/percent_code.h"
#include "base/thread.h"
#include "net/address.h"
#include "pg/sql/sql_raw.h"

#define CLIENTS_MAX 256 /* at a time */

struct pfs_path pfs_rehearsal_own_conninfo(const struct pfs_rehearsal *r, struct pfs_path conninfo,
                                           const char *options)
{
    return pfs_path("%s application_name=pagefs client_encoding=SQL_ASCII options='%s -c jit=off "
                    "-c statement_timeout=0 -c idle_in_transaction_session_timeout=0 "
                    "-c default_transaction_isolation=read\\\\ committed%s%s'",
                    conninfo.s, options, r->version >= 14 ? " -c idle_session_timeout=0" : "",
                    r->version >= 17 ? " -c transaction_timeout=0" : "");
}

/* These must not wait for ever for a session of the tool, which may be waiting for us. */
static struct pfs_path own_conninfo(const struct pfs_rehearsal *r, const char *database)
{
    struct pfs_path conninfo = r->conninfo;

    pfs_pg_conninfo_add(&conninfo, "dbname", database);
    return pfs_rehearsal_own_conninfo(r, conninfo,
                                      "-c search_path= -c row_security=off -c lock_timeout=30s");
}

/* --- clients ---------------------------------------------------------------------------------- */

static void *serve(void *client)
{
    struct pfs_migration_client *c = client;

    if (pfs_migration_log_in(c))
        pfs_migration_link_run(c, own_conninfo(c->r, pfs_pg_sql_database(c->server)).s);
    pthread_mutex_lock(&c->r->mu);
    pfs_pg_sql_close(&c->server);
    pthread_mutex_unlock(&c->r->mu);
    if (c->link.tls.ssl)
        pfs_tls_send_close_notify(&c->link.tls);
    (void)pfs_pg_end_flush(&c->link.client);
    close(c->link.client.fd);
    pfs_pg_link_release(&c->link);
    atomic_store(&c->is_done, true);
    return NULL;
}

static void take_client(struct pfs_rehearsal *r)
{
    const int fd = accept4(r->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    struct pfs_migration_client *c = fd >= 0 ? calloc(1, sizeof(*c)) : NULL;

    if (c) {
        c->r = r;
        pfs_address_tune(fd);
        pfs_pg_link_init(&c->link, fd);
    }
    pthread_mutex_lock(&r->mu);
    if (c && pfs_thread_start(&c->thread, "rehearse-link", serve, c) == 0) {
        LIST_INSERT_HEAD(&r->clients, c, entry);
    } else if (fd >= 0) {
        close(fd);
        free(c);
    }
    pthread_mutex_unlock(&r->mu);
}

/* Free the clients that are done, or wait for all. Returns how many are left. */
static unsigned collect_clients(struct pfs_rehearsal *r, bool waits)
{
    unsigned left = 0;

    for (struct pfs_migration_client *c = LIST_FIRST(&r->clients), *next; c; c = next) {
        next = LIST_NEXT(c, entry);
        if (!waits && !atomic_load(&c->is_done)) {
            left++;
            continue;
        }
        pthread_join(c->thread, NULL);
        pthread_mutex_lock(&r->mu);
        LIST_REMOVE(c, entry);
        pthread_mutex_unlock(&r->mu);
        free(c);
    }
    return left;
}

static void *accept_clients(void *rehearsal)
{
    struct pfs_rehearsal *r = rehearsal;

    while (!atomic_load(&r->is_ending)) {
        const bool has_capacity = collect_clients(r, false) < CLIENTS_MAX;

        if (poll(&(struct pollfd){r->listener, POLLIN, 0}, has_capacity, PFS_REHEARSAL_WAIT_MS) > 0)
            take_client(r);
    }
    (void)collect_clients(r, true);
    return NULL;
}

/* --- the rehearsal ---------------------------------------------------------------------------- */

/* No other thread runs. */
static int list_databases(struct pfs_rehearsal *r, struct pfs_pg_session *s,
                          struct pfs_database_list **tail)
{
    const int err = pfs_pg_sql_run(s, "select datname from pg_database", 0, NULL);

    for (int row = 0; !err && row < pfs_pg_sql_rows(s); row++) {
        struct pfs_database_list *d = pfs_rehearsal_alloc(r, sizeof(*d));

        if (!d)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        d->name = pfs_memory_pool_copy(&r->facts.pool, pfs_pg_sql_value(s, row, 0));
        *tail = d;
        tail = &d->next;
    }
    return err;
}

/* Do this now, while the environment is the caller's, and so that the baseline's server doesn't
 * start during the migration. */
static void reach_baseline(struct pfs_rehearsal *r)
{
    struct pfs_pg_session *s = NULL;

    if (!r->config->baseline)
        r->facts.uncompared = pfs_rehearsal_text(r, r->config->no_baseline);
    else if (pfs_pg_sql_open_plain(r->config->baseline, &s))
        r->facts.uncompared = pfs_rehearsal_text(r, pfs_err_message());
    else
        r->baseline_conninfo = pfs_pg_sql_full_conninfo(s);
    pfs_pg_sql_close(&s);
}

/* Reading a page may have written its image to the WAL, and the migration then wouldn't. */
static int checkpoint(const struct pfs_rehearsal *r)
{
    struct pfs_path conninfo = own_conninfo(r, r->database.s);
    struct pfs_pg_session *s;
    int err;

    if (!r->config->copy.superuser || r->config->copy.production_skips_images)
        return 0;
    pfs_pg_conninfo_add(&conninfo, "user", r->config->copy.superuser);
    err = pfs_pg_sql_open_plain(conninfo.s, &s);
    if (!err)
        err = pfs_pg_sql_run(s, "checkpoint", 0, NULL);
    pfs_pg_sql_close(&s);
    return err;
}

static int survey(struct pfs_rehearsal *r)
{
    struct pfs_pg_session *s;
    int err = pfs_pg_sql_open_plain(r->config->conninfo, &s);

    if (err)
        return err;
    r->conninfo = pfs_pg_sql_full_conninfo(s);
    r->user = pfs_path("%s", pfs_pg_sql_user(s));
    r->database = pfs_path("%s", pfs_pg_sql_database(s));
    r->version = pfs_pg_sql_version(s);
    r->facts.database = pfs_rehearsal_text(r, r->database.s);
    pfs_pg_sql_close(&s);
    reach_baseline(r);

    /* Our own settings depend on the version, so they need a second session. */
    err = pfs_pg_sql_open_plain(own_conninfo(r, r->database.s).s, &s);
    if (!err)
        err = list_databases(r, s, &r->databases);
    if (!err)
        err = pfs_existing_survey(r, s);
    if (!err)
        err = checkpoint(r);
    if (!err)
        err = pfs_rehearsal_describe_server(r, s);
    pfs_pg_sql_close(&s);
    return err;
}

static void survey_again(struct pfs_rehearsal *r)
{
    struct pfs_database_list *remaining = NULL;
    struct pfs_pg_session *s;
    int err = pfs_pg_sql_open_plain(own_conninfo(r, r->database.s).s, &s);

    if (!err)
        err = list_databases(r, s, &remaining);
    if (!err)
        err = pfs_remaining_survey(r, s);
    if (err)
        pfs_rehearsal_give_up(r, pfs_path("looking at what is left: %s", pfs_err_message()).s);
    for (const struct pfs_database_list *d = r->databases; !err && d; d = d->next)
        if (!pfs_database_list_has(remaining, d->name))
            pfs_rehearsal_give_up(r, pfs_path("database %s is gone", d->name).s);
    pfs_pg_sql_close(&s);
}

/* All but the facts. */
static void destroy(struct pfs_rehearsal *r)
{
    if (r->listener >= 0)
        close(r->listener);
    pfs_tls_free(r->tls);
    pfs_oid_map_release(&r->index_by_oid, free);
    pfs_name_map_release(&r->index_by_name);
    pfs_oid_map_release(&r->sizes, free);
    pthread_mutex_destroy(&r->mu);
    free(r->tables);
    free(r);
}

int pfs_rehearsal_create(const struct pfs_rehearsal_config *config, struct pfs_rehearsal **out)
{
    struct pfs_rehearsal *r = *out = calloc(1, sizeof(*r));
    int err;

    if (!r)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    r->config = config;
    r->listener = -1;
    r->facts.hides_values = config->hides_values;
    r->tables_tail = &r->facts.tables;
    r->transactions_tail = &r->facts.transactions;
    pthread_mutex_init(&r->mu, NULL);
    err = pfs_pg_password_make(&r->password);
    if (!err)
        err = pfs_tls_create_self_signed(&r->tls);
    if (!err)
        err = survey(r);
    if (!err)
        err = pfs_address_listen("127.0.0.1:0", &r->listener);
    if (err) {
        pfs_rehearsal_facts_release(&r->facts);
        destroy(r);
        *out = NULL;
    }
    return err;
}

unsigned pfs_rehearsal_port(const struct pfs_rehearsal *r)
{
    struct sockaddr_in address = {0};
    socklen_t len = sizeof(address);

    (void)getsockname(r->listener, (struct sockaddr *)&address, &len);
    return ntohs(address.sin_port);
}

struct pfs_path pfs_rehearsal_url(const struct pfs_rehearsal *r)
{
    return pfs_path("postgresql://%s:%s@127.0.0.1:%u/%s", pfs_url_part(r->user.s).s, r->password.s,
                    pfs_rehearsal_port(r), pfs_url_part(r->database.s).s);
}

/* Signals are for the caller's thread. */
int pfs_rehearsal_start(struct pfs_rehearsal *r)
{
    sigset_t all, old;
    int err;

    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &old);
    err = pfs_thread_start(&r->acceptor, "rehearse-accept", accept_clients, r);
    pthread_sigmask(SIG_SETMASK, &old, NULL);
    r->is_started = !err;
    return err;
}

struct pfs_rehearsal_facts pfs_rehearsal_finish(struct pfs_rehearsal *r)
{
    struct pfs_rehearsal_facts facts;

    atomic_store(&r->is_ending, true);
    if (r->is_started) {
        pthread_join(r->acceptor, NULL);
        survey_again(r);
        pfs_rehearsal_compare(r);
    }
    facts = r->facts;
    if (facts.pool.has_failed)
        facts.incomplete = "out of memory";
    destroy(r);
    return facts;
}
