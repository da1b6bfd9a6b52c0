/* A subscriber between two mock servers (sql_mock.h). The source has a slot with a test's
 * messages, and the follower a replication origin and some tables. Whatever a test does, the
 * fixture checks that each commit is stamped, and is durable and stored before its position is
 * confirmed. */
#ifndef PFS_TESTS_LIB_PG_SUBSCRIBER_FIXTURE_H
#define PFS_TESTS_LIB_PG_SUBSCRIBER_FIXTURE_H

#include "pg/logical/subscriber_impl.h"
#include "tests/lib/pg/sql_mock.h"

/* clang-format off */

/* Messages of test_decoding. Positions are hexadecimal, and a commit's is also its time. */
#define SAYS(text)        {.lsn = 1, .data = text}
#define BEGIN(xid)        SAYS("BEGIN " #xid)
#define INSERT(table, id) SAYS("table public." #table ": INSERT: id[integer]:" #id)
#define DELETE(table, id) SAYS("table public." #table ": DELETE: id[integer]:" #id)
#define MESSAGE(prefix, content) \
    SAYS("message: transactional: 1 prefix: " prefix ", sz: 9 content:" content)
#define COMMIT(at)        {.lsn = 0x##at, .data = "COMMIT 1 (at " #at ")"}
#define KEEPALIVE(at)     {.lsn = 0x##at}
#define QUIET(ms)         {.quiet_ms = ms}
#define END               KEEPALIVE(1000)

/* clang-format on */

#define SOURCE_END 0x1000 /* of its WAL. Its snapshot sees the XIDs below 200, except 150 */

/* Parts of statements, for sql_mock_answer(). */
#define SQL_VIEW      "with temp_schemas"                    /* enum pfs_view_field */
#define SQL_POLL      "snapshot(), pg_current_wal_flush_lsn" /* its first two */
#define SQL_SLOT      "left join pg_replication_slots"  /* WAL|usable|confirmed|pgoutput|timeline */
#define SQL_IS_DUE    "select state->>'phase' = 'lost'" /* lost|a comparison is due */
#define SQL_PLAN      "nullif($1, ''), state"           /* replays|a new copy */
#define SQL_HAS_COPY  "where retry_at <= now() limit 1" /* a row if a copy is due */
#define SQL_TO_COPY   "order by 3, retry_at"            /* OID|name|was tried */
#define SQL_SEQUENCES "; READ SEQUENCES"

#define SQL_LIST_SEQUENCES "set local pagefs.skips_locked" /* query|a locked one */

extern struct subscriber_fixture {
    struct pfs_subscriber *s;
    struct pfs_logical_scope scope; /* its name is "f" */
    struct pfs_pg_session *source;

    const struct sql_message *slot;
    pfs_lsn confirmed, origin; /* both are 0x100 at first */
    pfs_lsn stored;            /* in pagefs.position */
    bool has_pgoutput;
    unsigned n_migrations; /* that many calls of converge() will change the schema */
    unsigned dump_ms;      /* that pg_dump takes */
    bool dump_fails;

    bool is_stamped;
    struct pfs_path times; /* of its stamped commits, each once, with a blank before it */
    unsigned n_ticks;
} fx;

/* Close the last subscriber, and open one whose slot has these messages. Each table is named after
 * its treatment (ledger.sql), apart from these, to which changes are applied: t and u; keyless,
 * with REPLICA IDENTITY FULL; and copied, at a snapshot that sees the XIDs up to 102 but 101. */
int subscriber_begin(const struct sql_message *slot, size_t fails_at) PFS_MUST_USE;
/* For cmocka. Fails if a session is left open. */
int subscriber_teardown(void **state);

/* Take the trace. "publish" stands for writing pagefs.gaps between two markers, and "row 1" for the
 * statement that applies a row with that value. */
struct pfs_path subscriber_trace(void);

/* Begin, with a view of the source; and apply the stream up to the source's end. */
void subscriber_begin_round(const struct sql_message *slot);
int subscriber_apply(enum pfs_apply_mode mode) PFS_MUST_USE;

struct apply_case {
    const char *name;
    struct sql_message slot[12];
    const char *trace; /* after the stream's start */
    int result;
    enum pfs_apply_mode mode;
    pfs_lsn origin;             /* if the follower is ahead of the slot */
    const char *match, *answer; /* to one statement */
};

/* Do both for each case, and compare the result and the trace. */
void subscriber_expect_all(const struct apply_case *cases, size_t n);

#endif
