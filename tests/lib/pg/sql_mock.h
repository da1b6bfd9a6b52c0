/* Takes the place of all SQL sessions, and of the monotonic clock. Statements are answered from a
 * table, and leave a trace that a test compares with what it expects. The linker sends the calls
 * here (WRAPS in tests/tests.mk). Threads: one. */
#ifndef PFS_TESTS_LIB_PG_SQL_MOCK_H
#define PFS_TESTS_LIB_PG_SQL_MOCK_H

#include "pg/sql/sql_bulk.h"

#define WRAP(type, name, ...)                                                                      \
    type __real_##name(__VA_ARGS__);                                                               \
    type __wrap_##name(__VA_ARGS__);                                                               \
    type __wrap_##name(__VA_ARGS__)

#define SQL_AS_IS "=" /* as a label: the trace has the statement itself */

/* A statement's parameters follow it as " [a,b]". Connecting is the statement "connect CONNINFO",
 * and confirming a position is "confirm LSN". A text that begins with ';' is a batch, whose
 * statements count one by one. */
struct sql_rule {
    const char *match;  /* a part of the statement; or '=' and all of it */
    const char *label;  /* for the trace; NULL: it isn't shown, like one that has no rule */
    const char *answer; /* rows "a|b;c|d"; or '!' and a SQLSTATE, if the server has sent one */
};

/* Of a replication stream, which ends with zeros. */
struct sql_message {
    pfs_lsn lsn;
    const char *data;  /* NULL in a keepalive. Without an LSN: the stream fails, as in an answer */
    size_t len_bytes;  /* 0: data is a text */
    unsigned quiet_ms; /* instead of a message, nothing arrives for this long */
};

extern struct sql_mock {
    const struct sql_message *stream; /* what arrives next; may be NULL */
    uint64_t now_ms;
    unsigned message_ms; /* that each message takes */
    const char *slow;    /* statements with this part take slow_ms */
    unsigned slow_ms;
    size_t fails_at; /* the statement with this number, from 1, loses its connection */
    bool is_idle;    /* a statement that was only sent has ended */

    json_t *statements; /* all so far */
    size_t n_sessions, n_batches, largest_batch;
} sql_mock;

/* Forget everything. The first rule that matches counts; the rules end with {0}. hook may be NULL.
 * It sees each statement that succeeds, and can still change the text of its rule's answer. */
void sql_mock_begin(const struct sql_rule *rules, void (*hook)(const char *statement));
/* Override the rules' answer: from now on; or once, after the earlier ones that match. */
void sql_mock_answer(const char *match, const char *answer);
void sql_mock_answer_once(const char *match, const char *answer);

/* Let something else count as a statement, which may fail. */
int sql_mock_act(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
/* Add to the trace; and take it, with commas between its items. */
void sql_mock_note(const char *fmt, ...) __attribute__((format(printf, 1, 2)));
struct pfs_path sql_mock_trace(void);
/* How many statements so far have matched. */
size_t sql_mock_count(const char *match);
bool sql_mock_matches(const char *statement, const char *match);

/* Call the session's tick, as while it waits; and the server's end of its socket. */
void sql_mock_tick(struct pfs_pg_session *s);
int sql_mock_peer(struct pfs_pg_session *s);

#endif
