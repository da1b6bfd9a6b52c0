#include "pg/sql/sql_raw.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "base/bytes.h"
#include "pg/sql/sql_impl.h"

#define RECORD_BYTES 16384

/* GSSAPI's encryption can't be taken over. */
int pfs_pg_sql_open_plain(const char *conninfo, struct pfs_pg_session **out)
{
    static const char *const keys[] = {"connect_timeout", "dbname", "gssencmode", NULL};
    const char *const values[] = {"120", conninfo, "disable", NULL};
    int err = pfs_path_check(conninfo);

    *out = err ? NULL : calloc(1, sizeof(**out));
    if (!*out)
        return err ? err : pfs_fail(PFS_ENOMEM, "out of memory");
    (*out)->conn = PQconnectdbParams(keys, values, 1);
    PQsetNoticeProcessor((*out)->conn, drop_notice, NULL);
    if (PQstatus((*out)->conn) == CONNECTION_OK)
        return 0;
    err = fail((*out)->conn);
    pfs_pg_sql_close(out);
    return err;
}

struct pfs_path pfs_pg_sql_full_conninfo(const struct pfs_pg_session *s)
{
    PQconninfoOption *all = PQconninfo(s->conn);
    struct pfs_path conninfo = {""};

    for (const PQconninfoOption *o = all; o && o->keyword; o++)
        if (o->val && strcmp(o->keyword, "service") != 0)
            pfs_pg_conninfo_add(&conninfo, o->keyword, o->val);
    PQconninfoFree(all);
    return conninfo;
}

const char *pfs_pg_sql_reported(const struct pfs_pg_session *s, const char *name)
{
    return PQparameterStatus(s->conn, name);
}

int pfs_pg_sql_pid(const struct pfs_pg_session *s)
{
    return PQbackendPID(s->conn);
}

static ssize_t result_of(const SSL *ssl, int n)
{
    const int why = SSL_get_error(ssl, n);

    errno = why == SSL_ERROR_WANT_READ || why == SSL_ERROR_WANT_WRITE ? EAGAIN : EIO;
    return n > 0 ? n : -1;
}

ssize_t pfs_pg_raw_receive(struct pfs_pg_session *s, void *buf, size_t size)
{
    SSL *ssl = PQsslStruct(s->conn, "OpenSSL");

    if (!ssl)
        return recv(PQsocket(s->conn), buf, size, 0);
    ERR_clear_error();
    return result_of(ssl, SSL_read(ssl, buf, (int)pfs_min64(size, RECORD_BYTES)));
}

/* libpq lets the bytes move between two attempts. */
ssize_t pfs_pg_raw_send(struct pfs_pg_session *s, const void *bytes, size_t len)
{
    SSL *ssl = PQsslStruct(s->conn, "OpenSSL");

    if (!ssl)
        return send(PQsocket(s->conn), bytes, len, MSG_NOSIGNAL);
    ERR_clear_error();
    return result_of(ssl, SSL_write(ssl, bytes, (int)pfs_min64(len, RECORD_BYTES)));
}
