/* Private state and functions of the logical replication subscriber (subscriber.h).
 *
 * Each of the source's commits becomes one commit here, *stamped* with its position and time on the
 * source. An empty stamped commit is a *marker*. A time resolves to the state just before the first
 * commit with a later stamp, so a marker hides all later work from earlier times.
 *
 * Terms from other files:
 *
 *     round      taking a snapshot of the source, and applying its commits (subscriber.c)
 *     ledger     the stored replication state of each table (ledger.sql)
 *     stale      a table has incomplete rows, and must be copied again
 *     gap        something that may differ from the source; listed in the file pagefs.gaps
 *     reader     the sessions that read the source's schema and rows (source_reader.h)
 *     give way   to abort the reader because of a lock conflict on the source */
#ifndef PFS_PG_LOGICAL_SUBSCRIBER_IMPL_H
#define PFS_PG_LOGICAL_SUBSCRIBER_IMPL_H

#include "pg/logical/change.h"
#include "pg/logical/change_spool.h"
#include "pg/logical/slot_position.h"
#include "pg/logical/subscriber.h"

#define PFS_LEDGER_STATE "pg_temp.page('state')"
#define PFS_NS_PER_US    1000 /* the step of Postgres' clock */
#define PFS_COPY_REST_MS 3000 /* pause between two readers that only copy tables */

/* The columns of fingerprint.sql. */
enum pfs_view_field {
    PFS_VIEW_SNAPSHOT,
    PFS_VIEW_FLUSHED,
    PFS_VIEW_DEFINITIONS,
    PFS_VIEW_FILES,
    PFS_VIEW_TRIGGERS,
    PFS_VIEW_INSERTED,
    PFS_VIEW_TIME_US,
    PFS_VIEW_FILE_LIST,
};

/* How schema changes are handled among the commits that are applied. */
enum pfs_apply_mode {
    PFS_APPLY_PLAIN,  /* there should be none */
    PFS_APPLY_REPLAY, /* the event trigger has sent them */
    PFS_APPLY_WINDOW, /* the tables were prepared for them (schema_window.sql) */
};

/* A place in the stream between two transactions. */
struct pfs_stream_place {
    uint64_t offset; /* in the spool */
    pfs_lsn position;
    json_t *relations; /* as in struct pfs_pg_change */
};

struct pfs_change_stream {
    struct pfs_pg_session *sql; /* NULL: it is closed */
    struct pfs_change_spool spool;
    struct pfs_pg_change change;
    bool has_started, is_being_read;
    bool is_held; /* `change` is the BEGIN of a transaction that has to wait */
    bool in_transaction;
    struct pfs_stream_place boundary; /* the last transaction boundary that was read */
    struct pfs_stream_place kept;     /* all commits before this place are applied */
    pfs_lsn position;                 /* all commits before this have been read */
    pfs_lsn confirmed;                /* all commits before this are durable */
    pfs_lsn sent;                     /* the position last sent to the source, at `sent_ms` */
    uint64_t sent_ms, paused_ms;
    /* The stream is resending commits that were applied earlier, up to this position; or 0. */
    pfs_lsn repeats;
    pfs_lsn commit; /* the last commit that was read, and its time */
    char commit_time[64];
};

struct pfs_subscriber {
    const struct pfs_logical_scope *given;
    /* Like `given`, but its tick also keeps the stream alive. */
    const struct pfs_logical_scope *scope;
    struct pfs_logical_scope own_scope;
    struct pfs_pg_session *source;
    struct pfs_logical_database local;
    struct pfs_source_reader reader; /* while tables or the schema are read */
    struct pfs_change_stream stream;
    struct pfs_slot_position stored;
    bool has_publication; /* the slot's plugin is pgoutput */
    bool is_filling;      /* a user waits for all tables */

    /* The *view*: the last result of fingerprint.sql. Only commits that are visible in its snapshot
     * may be applied. */
    json_t *view;
    char files[64];  /* the hash of the tables' files that the ledger is known to have; or "" */
    pfs_lsn applied; /* the end of the last commit that was applied */
    char time[64];   /* for the next stamp */
    uint64_t poll_ms, copy_ms; /* when the source may next be asked for a view, and for rows */
    unsigned n_yields;         /* rounds in a row that have given way */
    json_t *contended; /* by a table's OID on the source: how often a comparison has given way */

    /* Caches: table layouts by table name, and the names of prepared statements. */
    json_t *layouts, *statements;
    uint32_t xid_era; /* the high bits of the XIDs for which the caches were built */
    /* The queries that sequences.sql has generated, and the result of each. */
    json_t *sequence_queries, *sequences;
    bool sequences_have_moved, has_locked_sequence;
    json_t *passing_gaps; /* its keys: lines of pagefs.gaps that hold until this round ends */
};

/* --- subscriber.c ----------------------------------------------------------------------------- */

/* Refresh s->view by running fingerprint.sql in a session with the source. The second function
 * returns one field of the view. */
int pfs_subscriber_refresh_view(struct pfs_subscriber *s,
                                struct pfs_pg_session *source) PFS_MUST_USE;
const char *pfs_subscriber_view(const struct pfs_subscriber *s, enum pfs_view_field field);
/* Open the reader, with the savepoint "unlocked", and take its view. Close it in any case.
 * All commits of its snapshot are before *until. */
int pfs_subscriber_open_reader(struct pfs_subscriber *s, pfs_lsn *until) PFS_MUST_USE;
/* Drop the local session's temporary objects and what is cached about the schema. */
int pfs_subscriber_reset(struct pfs_subscriber *s) PFS_MUST_USE;
/* Set the time for the next stamp: to `time_ns`, or to the time at which s->view was taken. */
void pfs_subscriber_set_time(struct pfs_subscriber *s, uint64_t time_ns);
void pfs_subscriber_take_view_time(struct pfs_subscriber *s);
/* Begin or end stamping the local session's commits. */
int pfs_subscriber_stamp(struct pfs_subscriber *s, bool on) PFS_MUST_USE;
/* Call this when a stamped transaction may have failed. If it did, this undoes the advance of the
 * replication origin. Must not be called while stamping is on. */
int pfs_subscriber_settle_origin(struct pfs_subscriber *s) PFS_MUST_USE;
/* Commit a marker, and make all that is before it durable. */
int pfs_subscriber_mark(struct pfs_subscriber *s) PFS_MUST_USE;
/* Commit a marker that tells `pg log` and `pg undo` that a period which the follower has missed
 * begins or ends here. */
int pfs_subscriber_mark_missed(struct pfs_subscriber *s) PFS_MUST_USE;
/* Write pagefs.gaps as the ledger says, between two markers. */
int pfs_subscriber_publish_gaps(struct pfs_subscriber *s) PFS_MUST_USE;
/* Add a table to pagefs.gaps until the next pfs_subscriber_publish_gaps(). */
int pfs_subscriber_add_gap(struct pfs_subscriber *s, const char *table,
                           const char *why) PFS_MUST_USE;

/* --- sequence_sync.c -------------------------------------------------------------------------- */

/* Set the follower's sequences to the source's current values. A sequence that is locked on the
 * source becomes a gap. Errors: also PFS_EAGAIN. */
int pfs_subscriber_sync_sequences(struct pfs_subscriber *s) PFS_MUST_USE;
/* Add the gaps for locked sequences again. */
int pfs_subscriber_add_sequence_gaps(struct pfs_subscriber *s) PFS_MUST_USE;

/* --- change_stream.c -------------------------------------------------------------------------- */

/* Check the slot against the stored position, and set has_publication, applied and
 * stream.confirmed. Errors: also those of pfs_slot_position_check(). */
int pfs_change_stream_locate(struct pfs_subscriber *s) PFS_MUST_USE;
/* The stream may be read only between a resume and a pause. Resuming opens the stream if it is
 * closed or has ended. */
int pfs_change_stream_resume(struct pfs_subscriber *s) PFS_MUST_USE;
void pfs_change_stream_pause(struct pfs_change_stream *stream);
void pfs_change_stream_close(struct pfs_change_stream *stream);

enum { PFS_STREAM_AT_END, PFS_STREAM_HAS_CHANGE, PFS_STREAM_IS_QUIET };

/* Read the next change into s->stream.change, from a transaction that is visible in the view and
 * wasn't applied yet. Returns one of the values above. PFS_STREAM_AT_END comes before the first
 * transaction that isn't visible, or at `until`. */
int pfs_change_stream_next(struct pfs_subscriber *s, pfs_lsn until) PFS_MUST_USE;
/* Call this when all commits that were read are applied, and so needn't be read again. */
void pfs_change_stream_trim(struct pfs_change_stream *stream);
/* Call this when the applied commits are also durable. Stores the position, and then confirms it to
 * the WAL sender. */
int pfs_change_stream_confirm(struct pfs_subscriber *s) PFS_MUST_USE;
/* The next read begins again after the last commit that was applied. If the spool has lost that
 * place, this closes the stream. */
int pfs_change_stream_rewind(struct pfs_subscriber *s) PFS_MUST_USE;
/* Take the time of the next commit for the next marker, so that earlier times stay exact. pgoutput
 * doesn't send a transaction that has only DDL, so there that time isn't known. */
int pfs_change_stream_peek_time(struct pfs_subscriber *s, pfs_lsn until) PFS_MUST_USE;

/* Send the confirmed position if it is new, or if the sender hasn't heard from us for a second. */
int pfs_change_stream_keep_alive(struct pfs_change_stream *stream) PFS_MUST_USE;
/* Call this during other work, so that the source's WAL sender neither times out nor delays the
 * source's shutdown. */
void pfs_change_stream_tend(struct pfs_subscriber *s);

/* --- change_apply.c --------------------------------------------------------------------------- */

#define PFS_APPLY_MET_DDL 1

/* Apply the stream up to its end; a plain round without a reader also stops when the stream is
 * quiet. A table to which a change can't be applied becomes stale.
 * Returns PFS_APPLY_MET_DDL if it has stopped before a transaction that needs a higher value of
 * enum pfs_apply_mode. */
int pfs_subscriber_apply(struct pfs_subscriber *s, enum pfs_apply_mode mode,
                         pfs_lsn until) PFS_MUST_USE;

/* --- schema_sync.c, table_copy.c and subscriber_slot.c ---------------------------------------- */

/* Compare the schemas at a new view, and bring schema and rows up to it. */
int pfs_subscriber_sync(struct pfs_subscriber *s) PFS_MUST_USE;
/* Copy the tables that are due from the reader. with_schema: a schema comparison is waiting for
 * this call, so tables that keep failing are left to later rounds. */
int pfs_subscriber_copy_tables(struct pfs_subscriber *s, bool with_schema) PFS_MUST_USE;
/* Update the publication to contain exactly the tables whose rows Postgres can identify. */
int pfs_subscriber_update_publication(struct pfs_subscriber *s) PFS_MUST_USE;
int pfs_subscriber_drop_publication(struct pfs_pg_session *source, const char *name) PFS_MUST_USE;
/* Record that the stream was applied up to `lsn`. */
int pfs_subscriber_set_position(struct pfs_subscriber *s, pfs_lsn lsn) PFS_MUST_USE;

/* A condition on the `oid` of a table of the source. */
#define PFS_IS_PUBLISHED                                                                           \
    "oid in (select prrelid from pg_publication_rel join pg_publication p on p.oid = prpubid "     \
    "where pubname = current_setting('pagefs.follower'))"

#endif
