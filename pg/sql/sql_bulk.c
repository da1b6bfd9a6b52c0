#include "pg/sql/sql_bulk.h"

#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "pg/sql/sql_impl.h"

/* --- long statements and large results -------------------------------------------------------- */

#define POLL_MS 100 /* interval between checks for Ctrl-C */

static int go_on(struct pfs_pg_session *s)
{
    if (s->tick && pfs_mono_ns() >= s->tick_ns) {
        s->tick_ns = pfs_mono_ns() + PFS_NS_PER_S;
        s->tick(s->tick_ctx);
    }
    if (pfs_is_canceled())
        pfs_pg_sql_cancel(s);
    return pfs_canceled();
}

static int receive(struct pfs_pg_session *s, int wait_ms)
{
    (void)poll(&(struct pollfd){.fd = PQsocket(s->conn), .events = POLLIN}, 1, wait_ms);
    return PQconsumeInput(s->conn) ? go_on(s) : fail(s->conn);
}

/* Take results up to the last one, a single row, or the beginning of a COPY. */
static int take_results(struct pfs_pg_session *s)
{
    /* Checking for Ctrl-C costs a system call, so between rows only receive() checks. */
    int err = PQresultStatus(s->result) == PGRES_SINGLE_TUPLE ? 0 : go_on(s), refused = 0;

    s->n_succeeded = 0;
    while (!err) {
        if (PQisBusy(s->conn)) {
            err = receive(s, POLL_MS);
            continue;
        }
        PGresult *result = PQgetResult(s->conn);
        const ExecStatusType status = PQresultStatus(result);

        if (!result)
            break;
        PQclear(refused ? result : s->result);
        if (refused)
            continue;
        s->result = result;
        if (status == PGRES_SINGLE_TUPLE || status == PGRES_COPY_IN || status == PGRES_COPY_OUT ||
            status == PGRES_COPY_BOTH)
            break;
        if (status == PGRES_FATAL_ERROR || status == PGRES_BAD_RESPONSE)
            refused = fail(s->conn);
        else
            s->n_succeeded++;
    }
    return err ? err : refused;
}

int pfs_pg_sql_run(struct pfs_pg_session *s, const char *sql, unsigned n, const char *const *args)
{
    const int sent = n ? PQsendQueryParams(s->conn, sql, (int)n, NULL, args, NULL, NULL, 0)
                       : PQsendQuery(s->conn, sql);

    return sent ? take_results(s) : fail(s->conn);
}

int pfs_pg_sql_stream(struct pfs_pg_session *s, const char *sql)
{
    return PQsendQuery(s->conn, sql) && PQsetSingleRowMode(s->conn) ? 0 : fail(s->conn);
}

int pfs_pg_sql_stream_single(struct pfs_pg_session *s, const char *sql)
{
    const bool is_sent = PQsendQueryParams(s->conn, sql, 0, NULL, NULL, NULL, NULL, 0);

    return is_sent && PQsetSingleRowMode(s->conn) ? 0 : fail(s->conn);
}

const char *pfs_pg_sql_column_name(const struct pfs_pg_session *s, int column)
{
    const char *name = PQfname(s->result, column);

    return name ? name : "";
}

int pfs_pg_sql_next(struct pfs_pg_session *s)
{
    const int err = take_results(s);

    return err ? err : PQresultStatus(s->result) == PGRES_SINGLE_TUPLE;
}

int pfs_pg_sql_script(struct pfs_pg_session *s, const char *sql)
{
    int err = pfs_pg_sql_stream(s, sql);

    while (!err && (err = pfs_pg_sql_next(s)) == 1)
        err = 0;
    if (!err && PQtransactionStatus(s->conn) != PQTRANS_IDLE)
        return pfs_fail(PFS_EINVAL, "it has a BEGIN without a COMMIT, or a COPY to or from its "
                                    "client");
    return err;
}

/* A request to cancel could hit the next statement, so it is sent only if the rest is long. */
void pfs_pg_sql_abandon(struct pfs_pg_session *s)
{
    PGresult *result;

    if (PQisBusy(s->conn))
        pfs_pg_sql_cancel(s);
    for (unsigned n = 1; (result = PQgetResult(s->conn)); n++) {
        PQclear(result);
        if (n == 10000)
            pfs_pg_sql_cancel(s);
    }
}

const char *pfs_pg_sql_nullable(const struct pfs_pg_session *s, int row, int column)
{
    return PQgetisnull(s->result, row, column) ? NULL : PQgetvalue(s->result, row, column);
}

int pfs_pg_sql_columns(const struct pfs_pg_session *s)
{
    return PQnfields(s->result);
}

const char *pfs_pg_sql_database(const struct pfs_pg_session *s)
{
    return PQdb(s->conn);
}

void pfs_pg_sql_on_wait(struct pfs_pg_session *s, void (*tick)(void *ctx), void *ctx)
{
    s->tick = tick;
    s->tick_ctx = ctx;
}

int pfs_pg_sql_runf(struct pfs_pg_session *s, const char *fmt, ...)
{
    va_list args;
    char *sql;

    va_start(args, fmt);
    const int len = vasprintf(&sql, fmt, args);
    va_end(args);
    if (len < 0)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    const int err = pfs_pg_sql_run(s, sql, 0, NULL);

    free(sql);
    return err;
}

int pfs_pg_sql_put_rows(struct pfs_pg_session *s, const void *rows, size_t len_bytes, bool are_last)
{
    if (len_bytes && PQputCopyData(s->conn, rows, (int)len_bytes) != 1)
        return fail(s->conn);
    if (!are_last)
        return go_on(s);
    return PQputCopyEnd(s->conn, NULL) == 1 ? take_results(s) : fail(s->conn);
}

int pfs_pg_sql_run_one(struct pfs_pg_session *s, const char *sql)
{
    return PQsendQueryParams(s->conn, sql, 0, NULL, NULL, NULL, NULL, 0) ? take_results(s)
                                                                         : fail(s->conn);
}

size_t pfs_pg_sql_succeeded(const struct pfs_pg_session *s)
{
    return s->n_succeeded;
}

uint64_t pfs_pg_sql_number(const struct pfs_pg_session *s, int column)
{
    return strtoull(pfs_pg_sql_value(s, 0, column), NULL, 10);
}

bool pfs_pg_sql_is_true(const struct pfs_pg_session *s, int column)
{
    return *pfs_pg_sql_value(s, 0, column) == 't';
}

json_t *pfs_pg_sql_keep(const struct pfs_pg_session *s)
{
    json_t *rows = json_array();

    for (int i = 0; i < pfs_pg_sql_rows(s); i++) {
        json_t *row = json_array();

        for (int k = 0; k < pfs_pg_sql_columns(s); k++)
            json_array_append_new(row, json_string_nocheck(pfs_pg_sql_value(s, i, k)));
        json_array_append_new(rows, row);
    }
    return rows;
}

const char *pfs_pg_kept(const json_t *rows, size_t row, size_t column)
{
    const char *text = json_string_value(json_array_get(json_array_get(rows, row), column));

    return text ? text : "";
}

/* --- COPY and replication --------------------------------------------------------------------- */

/* *len is 0 if no message has arrived yet, and negative at the end. */
static int take_message(struct pfs_pg_session *s, int wait_ms, int *len)
{
    int err = 0;

    PQfreemem(s->message);
    *len = PQgetCopyData(s->conn, &s->message, 1);
    if (*len == 0 && !(err = receive(s, wait_ms)))
        *len = PQgetCopyData(s->conn, &s->message, 1);
    return *len == -2 ? fail(s->conn) : *len == -1 ? take_results(s) : err;
}

int pfs_pg_sql_copy(struct pfs_pg_session *from, struct pfs_pg_session *to, const char *sql)
{
    int len = 0, err = pfs_pg_sql_run(to, sql, 0, NULL);

    if (err)
        return err;
    while (!err && !(err = take_message(from, POLL_MS, &len)) && len >= 0)
        if (len > 0 && PQputCopyData(to->conn, from->message, len) != 1)
            err = fail(to->conn);
    const struct pfs_error why = pfs_err_save();

    (void)PQputCopyEnd(to->conn, err ? "the copy was abandoned" : NULL);
    const int ended = take_results(to);

    return err ? pfs_err_restore(err, &why) : ended;
}

int pfs_pg_sql_receive(struct pfs_pg_session *s, bool waits, struct pfs_pg_wal_message *out)
{
    int len;
    const int err = take_message(s, waits ? POLL_MS : 0, &len);

    if (err || len == 0)
        return err;
    if (len < 0 || !pfs_wal_stream_decode(s->message, (size_t)len, out))
        return pfs_fail(PFS_EIO, "the source has ended the replication stream");
    return 1;
}

int pfs_pg_sql_confirm(struct pfs_pg_session *s, pfs_lsn lsn)
{
    char message[PFS_WAL_STREAM_STATUS_BYTES];

    pfs_wal_stream_build_status(message, lsn);
    return PQputCopyData(s->conn, message, sizeof(message)) == 1 && PQflush(s->conn) == 0
               ? 0
               : fail(s->conn);
}

/* --- quoting ---------------------------------------------------------------------------------- */

static void put_quoted(FILE *f, const char *text, const char *doubled)
{
    fputc(*doubled, f);
    while (*text) {
        const size_t n = strcspn(text, doubled);

        fwrite(text, 1, n, f);
        text += n;
        if (*text) {
            fputc(*text, f);
            fputc(*text++, f);
        }
    }
    fputc(*doubled, f);
}

void pfs_pg_put_name(FILE *f, const char *name)
{
    put_quoted(f, name, "\"");
}

struct pfs_path pfs_pg_quoted_name(const char *name)
{
    struct pfs_path text = {""};
    FILE *f = fmemopen(text.s, sizeof(text.s), "w");

    if (f) {
        pfs_pg_put_name(f, name);
        fclose(f);
    }
    return text;
}

void pfs_pg_put_value(FILE *f, const char *value)
{
    if (!value) {
        fputs("NULL", f);
        return;
    }
    if (strchr(value, '\\'))
        fputc('E', f);
    put_quoted(f, value, "'\\");
}
