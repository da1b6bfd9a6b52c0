/* Generates passwords and SCRAM verifiers for the roles that pagefs creates. */
#ifndef PFS_PG_SQL_PASSWORDS_H
#define PFS_PG_SQL_PASSWORDS_H

#include <stdbool.h>

#include "base/err.h"

struct pfs_pg_password {
    char s[33]; /* 128 random bits, in hexadecimal */
};
/* Generate a random password. Errors: PFS_EIO. */
int pfs_pg_password_make(struct pfs_pg_password *out) PFS_MUST_USE;
/* Replace the password with one derived from it and `secret`. The result can't be computed without
 * the secret. Errors: PFS_EIO. */
int pfs_pg_password_mix(struct pfs_pg_password *password, const char *secret) PFS_MUST_USE;

/* A SCRAM verifier, which is what Postgres stores of a password (RFC 5803). Postgres accepts a
 * verifier in place of the password, so the password itself appears in no statement and no log. A
 * verifier needs no escapes in SQL. */
struct pfs_pg_verifier {
    char s[160];
};
/* Compute the verifier of a password, which must be ASCII. Errors: PFS_EIO. */
int pfs_pg_password_verifier(const char *password, struct pfs_pg_verifier *out) PFS_MUST_USE;
/* Like pfs_pg_password_verifier(), but with a given salt of PFS_PG_SALT_BYTES, so that the result
 * is reproducible. */
#define PFS_PG_SALT_BYTES 16
int pfs_pg_password_verifier_with(const char *password, const void *salt,
                                  struct pfs_pg_verifier *out) PFS_MUST_USE;

/* With password_encryption=md5, Postgres stores this of the password and the role. A client sends
 * it of that and a salt. False: OpenSSL has no MD5, as in FIPS mode. */
#define PFS_PG_MD5_PREFIX "md5"
bool pfs_pg_password_md5(const char *first, const char *second,
                         struct pfs_pg_verifier *out) PFS_MUST_USE;

#endif
