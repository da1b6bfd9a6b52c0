/* The codes of Postgres' frontend/backend protocol, version 3, named as in "Message Formats" in
 * Postgres' manual. The frontend is the client, and the backend is the server.
 *
 * All numbers are in network byte order. After the first packet (startup.h), each message is:
 *
 *     0   u8    its type
 *     1   u32   the length of this number and the body
 *     5         the body
 *
 * A type means nothing without its direction: 'E' is both Execute and ErrorResponse. */
#ifndef PFS_PG_WIRE_PROTOCOL_H
#define PFS_PG_WIRE_PROTOCOL_H

#include <endian.h>
#include <stdint.h>
#include <string.h>

#define PFS_PG_PROTOCOL_3_0 (3U << 16)
#define PFS_PG_HEADER_BYTES 5

enum pfs_pg_frontend_type {
    PFS_FE_BIND = 'B',
    PFS_FE_CLOSE = 'C',
    PFS_FE_COPY_DATA = 'd',
    PFS_FE_COPY_DONE = 'c',
    PFS_FE_COPY_FAIL = 'f',
    PFS_FE_DESCRIBE = 'D',
    PFS_FE_EXECUTE = 'E',
    PFS_FE_FLUSH = 'H',
    PFS_FE_FUNCTION_CALL = 'F',
    PFS_FE_PARSE = 'P',
    PFS_FE_PASSWORD_MESSAGE = 'p',
    PFS_FE_QUERY = 'Q',
    PFS_FE_SASL_RESPONSE = 'p', /* also SASLInitialResponse */
    PFS_FE_SYNC = 'S',
    PFS_FE_TERMINATE = 'X',
};

enum pfs_pg_backend_type {
    PFS_BE_AUTHENTICATION = 'R', /* its body begins with an enum pfs_pg_authentication, as u32 */
    PFS_BE_BACKEND_KEY_DATA = 'K',
    PFS_BE_BIND_COMPLETE = '2',
    PFS_BE_CLOSE_COMPLETE = '3',
    PFS_BE_COMMAND_COMPLETE = 'C',
    PFS_BE_COPY_BOTH_RESPONSE = 'W',
    PFS_BE_COPY_IN_RESPONSE = 'G',
    PFS_BE_DATA_ROW = 'D',
    PFS_BE_EMPTY_QUERY_RESPONSE = 'I',
    PFS_BE_ERROR_RESPONSE = 'E',
    PFS_BE_NEGOTIATE_PROTOCOL_VERSION = 'v',
    PFS_BE_NO_DATA = 'n',
    PFS_BE_NOTICE_RESPONSE = 'N',
    PFS_BE_NOTIFICATION_RESPONSE = 'A',
    PFS_BE_PARAMETER_DESCRIPTION = 't',
    PFS_BE_PARAMETER_STATUS = 'S',
    PFS_BE_PARSE_COMPLETE = '1',
    PFS_BE_PORTAL_SUSPENDED = 's',
    PFS_BE_READY_FOR_QUERY = 'Z',
    PFS_BE_ROW_DESCRIPTION = 'T',
};

enum pfs_pg_authentication {
    PFS_AUTHENTICATION_OK = 0,
    PFS_AUTHENTICATION_CLEARTEXT_PASSWORD = 3,
    PFS_AUTHENTICATION_MD5_PASSWORD = 5,
    PFS_AUTHENTICATION_SASL = 10,
    PFS_AUTHENTICATION_SASL_CONTINUE = 11,
    PFS_AUTHENTICATION_SASL_FINAL = 12,
};

/* The answer to SSLRequest or GSSENCRequest, which is a single byte. */
enum pfs_pg_encryption_answer {
    PFS_PG_TLS_ACCEPTED = 'S',
    PFS_PG_ENCRYPTION_DECLINED = 'N',
};

/* The body of ReadyForQuery. */
enum pfs_pg_transaction_status {
    PFS_PG_STATUS_IDLE = 'I',
    PFS_PG_STATUS_IN_BLOCK = 'T',
    PFS_PG_STATUS_IN_FAILED_BLOCK = 'E',
};

/* What a Close or Describe applies to. */
enum pfs_pg_target_kind {
    PFS_PG_TARGET_STATEMENT = 'S',
    PFS_PG_TARGET_PORTAL = 'P',
};

/* Each field of an ErrorResponse is one of these and a string. A zero byte follows the last. */
enum pfs_pg_error_field {
    PFS_PG_FIELD_LOCALIZED_SEVERITY = 'S',
    PFS_PG_FIELD_SEVERITY = 'V',
    PFS_PG_FIELD_SQLSTATE = 'C',
    PFS_PG_FIELD_MESSAGE = 'M',
    PFS_PG_FIELD_HINT = 'H',
    PFS_PG_FIELD_CONTEXT = 'W',
    PFS_PG_FIELD_ROUTINE = 'R',
};

/* The SQLSTATEs that relays send or look for. Those with two characters are classes. */
#define PFS_SQLSTATE_CONNECTION_REJECTED   "08004"
#define PFS_SQLSTATE_PROTOCOL_VIOLATION    "08P01"
#define PFS_SQLSTATE_FEATURE_NOT_SUPPORTED "0A000"
#define PFS_SQLSTATE_DATA_EXCEPTION        "22"
#define PFS_SQLSTATE_CONSTRAINT_VIOLATION  "23"
#define PFS_SQLSTATE_IN_FAILED_TRANSACTION "25P02"
#define PFS_SQLSTATE_UNDEFINED_STATEMENT   "26000"
#define PFS_SQLSTATE_INVALID_AUTHORIZATION "28000"
#define PFS_SQLSTATE_INVALID_PASSWORD      "28P01"
#define PFS_SQLSTATE_UNKNOWN_DATABASE      "3D000"
#define PFS_SQLSTATE_DISK_FULL             "53100"
#define PFS_SQLSTATE_TOO_MANY_CONNECTIONS  "53300"
#define PFS_SQLSTATE_QUERY_CANCELED        "57014"
#define PFS_SQLSTATE_ADMIN_SHUTDOWN        "57P01"
#define PFS_SQLSTATE_CANNOT_CONNECT_NOW    "57P03"

static inline uint32_t pfs_pg_get32(const void *at)
{
    uint32_t n;

    memcpy(&n, at, sizeof(n));
    return be32toh(n);
}

static inline void pfs_pg_put32(void *at, uint32_t n)
{
    n = htobe32(n);
    memcpy(at, &n, sizeof(n));
}

#endif
