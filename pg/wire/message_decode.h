/* Decodes the bodies of complete Postgres protocol messages. The caller has checked the type.
 *
 * Results point into the message. A string that is missing or unterminated reads as "": a relay
 * passes such a message on, and leaves it to the receiver to reject it. */
#ifndef PFS_PG_WIRE_MESSAGE_DECODE_H
#define PFS_PG_WIRE_MESSAGE_DECODE_H

#include "pg/wire/framer.h"

/* --- from a client ---------------------------------------------------------------------------- */

struct pfs_pg_parse {
    const char *statement, *sql;
};

struct pfs_pg_bind {
    const char *portal, *statement;
};

struct pfs_pg_close {
    enum pfs_pg_target_kind kind;
    const char *name; /* NULL: the message is malformed */
};

/* The SQL of a Query. */
const char *pfs_pg_decode_query(const struct pfs_pg_message *m);
/* The names in Parse, Bind and Close, and the portal of Execute. "" is the unnamed one. */
struct pfs_pg_parse pfs_pg_decode_parse(const struct pfs_pg_message *m);
struct pfs_pg_bind pfs_pg_decode_bind(const struct pfs_pg_message *m);
struct pfs_pg_close pfs_pg_decode_close(const struct pfs_pg_message *m);
const char *pfs_pg_decode_execute(const struct pfs_pg_message *m);

/* Whether a message of any type is a PasswordMessage with this password. The comparison's timing
 * doesn't reveal how much of the password is right. */
bool pfs_pg_message_has_password(const struct pfs_pg_message *m, const char *password);
/* Return the data of a SASLInitialResponse, without a terminating '\0'. Returns NULL if the message
 * is malformed, or is for another mechanism. */
const char *pfs_pg_decode_sasl_initial_response(const struct pfs_pg_message *m,
                                                const char *mechanism, size_t *len);

/* --- from a server ---------------------------------------------------------------------------- */

/* The command tag of a CommandComplete, such as "UPDATE 3". */
const char *pfs_pg_decode_command_complete(const struct pfs_pg_message *m);
/* The value in a ParameterStatus, or NULL if the message is about another parameter. */
const char *pfs_pg_decode_parameter_status(const struct pfs_pg_message *m, const char *name);
/* Set *status from a ReadyForQuery, unless its body is empty. */
void pfs_pg_decode_ready_for_query(const struct pfs_pg_message *m,
                                   enum pfs_pg_transaction_status *status);
/* Return the first value of a DataRow, without a terminating '\0'. Returns NULL if the value is
 * SQL's NULL, or the row has no values. */
const char *pfs_pg_decode_data_row(const struct pfs_pg_message *m, size_t *len);
/* A field of an ErrorResponse. */
const char *pfs_pg_decode_error_field(const struct pfs_pg_message *m,
                                      enum pfs_pg_error_field field);

#endif
