/* Copies the values of sequences from the source, since the replication stream doesn't carry them.
 * They are read after the subscriber has taken its snapshot of the source (subscriber.c), so they
 * cover every value that the commits in that snapshot have used. */
#include <string.h>

#include "base/embed.h"
#include "pg/logical/subscriber_impl.h"
#include "pg/sql/sql_states.h"

PFS_EMBED(pfs_sequences_sql, "pg/logical/sequences.sql");

enum { QUERY, LOCKED }; /* its columns; a row has one of them */

static void forget_queries(struct pfs_subscriber *s)
{
    json_decref(s->sequence_queries);
    s->sequence_queries = NULL;
}

static int sync_some(struct pfs_subscriber *s, const char *query, bool always)
{
    const char *earlier = json_string_value(json_object_get(s->sequences, query)), *latest;
    int err = pfs_pg_sql_runf(s->source, "set local lock_timeout = '100ms'; %s", query);

    /* A migration has locked or dropped one of them. */
    if (PFS_PG_FAILED_WITH(s->source, err, PFS_SQL_LOCK_NOT_AVAILABLE, PFS_SQL_UNDEFINED_TABLE))
        return PFS_EAGAIN;
    latest = pfs_pg_sql_value(s->source, 0, 0);
    const bool has_moved = !earlier || strcmp(earlier, latest) != 0;

    if (err || !(has_moved || always))
        return err;
    s->sequences_have_moved |= has_moved;
    err = pfs_pg_sql_run(s->local.sql, "select pg_temp.set_sequences($1, $2)", 2,
                         PFS_ARGS(latest, earlier));
    json_object_set_new_nocheck(s->sequences, query, json_string_nocheck(latest));
    return err;
}

int pfs_subscriber_add_sequence_gaps(struct pfs_subscriber *s)
{
    int err = 0;

    for (size_t i = 0; !err && *pfs_pg_kept(s->sequence_queries, i, LOCKED); i++)
        err = pfs_subscriber_add_gap(s, pfs_pg_kept(s->sequence_queries, i, LOCKED),
                                     "the sequence is locked on the source");
    return err;
}

/* Most locks are brief, so a sequence is left out only after one has been waited for in vain. */
static int list_sequences(struct pfs_subscriber *s)
{
    const int err = pfs_pg_sql_runf(s->source, "set local pagefs.skips_locked = '%d'; %s %s",
                                    s->has_locked_sequence, pfs_scope_sql, pfs_sequences_sql);

    forget_queries(s);
    if (err)
        return err;
    s->sequence_queries = pfs_pg_sql_keep(s->source);
    s->has_locked_sequence = *pfs_pg_kept(s->sequence_queries, 0, LOCKED);
    json_object_clear(s->sequences);
    return pfs_subscriber_add_sequence_gaps(s);
}

int pfs_subscriber_sync_sequences(struct pfs_subscriber *s)
{
    const bool always = s->sequences_have_moved;
    int err = !s->sequence_queries || s->has_locked_sequence ? list_sequences(s) : 0;

    s->sequences_have_moved = false;
    for (size_t i = 0; !err && i < json_array_size(s->sequence_queries); i++)
        if (*pfs_pg_kept(s->sequence_queries, i, QUERY))
            err = sync_some(s, pfs_pg_kept(s->sequence_queries, i, QUERY), always);
    if (err) /* the next attempt has to set them all, too */
        s->sequences_have_moved |= always;
    s->has_locked_sequence |= err == PFS_EAGAIN;
    return err;
}
