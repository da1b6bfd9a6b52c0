/* A *subscriber* keeps a local database (the follower) equal to a database on another server (the
 * source), by logical decoding. It applies the changes itself: Postgres' own subscriptions need a
 * publication, which can make the source's UPDATEs fail, and they can't stop where the schema
 * changes. Whatever isn't known to equal the source is a *gap*, and is listed in the file
 * pagefs.gaps. docs/design/following.md has the rules.
 * Threads: one. */
#ifndef PFS_PG_LOGICAL_SUBSCRIBER_H
#define PFS_PG_LOGICAL_SUBSCRIBER_H

#include "pg/logical/source_reader.h"

struct pfs_subscriber;

/* Connect to the follower's server, whose socket is in `dir`. source: an ordinary session, which is
 * borrowed, like `scope`, and must outlive the subscriber. After any error but PFS_EAGAIN, the
 * subscriber can only be closed. */
int pfs_subscriber_open(const struct pfs_logical_scope *scope, struct pfs_pg_session *source,
                        const char *dir, const char *port,
                        struct pfs_subscriber **out) PFS_MUST_USE;
/* Close *s, if there is one, and set it to NULL. */
void pfs_subscriber_close(struct pfs_subscriber **s);

/* Apply what the source has committed, with any changes of its schema, and copy the tables that
 * need it. as_of_ns: a time up to which all commits are known to be here. Afterwards, all commits
 * before *position are here and durable, except as pagefs.gaps says.
 * Errors: PFS_EAGAIN it has given way to the source's locks; PFS_ESTALE it needs a new slot;
 *         PFS_ECHANGED the source has gone back in time; PFS_ERANGE the source's lock table is too
 *         small; PFS_EIO; PFS_ECANCELED. */
int pfs_subscriber_advance(struct pfs_subscriber *s, uint64_t as_of_ns,
                           pfs_lsn *position) PFS_MUST_USE;
/* Advance until every table has been copied, or has failed so often that it stays a gap. */
int pfs_subscriber_fill(struct pfs_subscriber *s) PFS_MUST_USE;

/* --- for a cut-over --------------------------------------------------------------------------- */

struct pfs_subscriber_end {
    pfs_lsn position;     /* all commits up to here are applied */
    uint64_t as_of_ns;    /* all commits up to this time are applied */
    char definitions[64]; /* the fingerprint of the source's schema then */
};
/* Like pfs_subscriber_advance(), but without pauses: compare the schemas, apply all that the source
 * has committed by now, and copy every table that needs it. */
int pfs_subscriber_drain(struct pfs_subscriber *s, uint64_t as_of_ns,
                         struct pfs_subscriber_end *out) PFS_MUST_USE;
/* Get the current fingerprint of the source's schema. The session must have been set up by
 * pfs_logical_prepare(). */
int pfs_subscriber_fingerprint(struct pfs_pg_session *source, struct pfs_path *out) PFS_MUST_USE;
/* Open a session with the follower that is like a subscriber's own: no trigger fires in it, and the
 * functions of ledger.sql and table_merge.sql are defined. Close it even after an error. */
int pfs_subscriber_connect(const struct pfs_logical_scope *scope, const char *dir, const char *port,
                           const char *database, struct pfs_pg_session **out) PFS_MUST_USE;
/* Remove the subscriber's per-table state (ledger.sql) and the replication origins from a database
 * that no longer follows. */
int pfs_subscriber_drop_ledger(struct pfs_pg_session *local, const char *name) PFS_MUST_USE;

/* --- subscriber_slot.c: what it creates on the source ----------------------------------------- */

/* Begin with a new slot. All tables then have to be copied.
 * Errors: PFS_EPERM that needs a publication, which the user hasn't accepted. */
int pfs_subscriber_start_over(struct pfs_subscriber *s, uint64_t as_of_ns) PFS_MUST_USE;
/* If a subscription of pagefs 0.4 feeds the database, take its place. tables_hash: that version's
 * hash of the source's tables. */
int pfs_subscriber_adopt(struct pfs_subscriber *s, const char *tables_hash) PFS_MUST_USE;
/* Create the event triggers, unless they exist. */
int pfs_subscriber_add_triggers(struct pfs_pg_session *source, const char *name) PFS_MUST_USE;
/* Drop the slot, the publication and the event triggers of this name, if they exist. */
int pfs_subscriber_clean_source(struct pfs_pg_session *source, const char *name) PFS_MUST_USE;
/* Drop only the slot, which may also be a physical one. */
int pfs_subscriber_drop_slot(struct pfs_pg_session *source, const char *name) PFS_MUST_USE;

#endif
