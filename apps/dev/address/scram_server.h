/* The server's side of SCRAM-SHA-256 (RFC 5802 and 7677), without channel binding. */
#ifndef PFS_APPS_DEV_ADDRESS_SCRAM_SERVER_H
#define PFS_APPS_DEV_ADDRESS_SCRAM_SERVER_H

#include <stdbool.h>

#include "pg/sql/passwords.h"

#define PFS_SCRAM_MESSAGE_MAX 512

struct pfs_scram {
    struct pfs_pg_verifier verifier; /* set by the caller */
    char greeting[PFS_SCRAM_MESSAGE_MAX];
    char answer[2 * PFS_SCRAM_MESSAGE_MAX]; /* what to send after each step */
};

/* Process the client's first message, and put the challenge in s->answer. nonce: new for each
 * client. False: the message is invalid. */
bool pfs_scram_challenge(struct pfs_scram *s, const char *message, const char *nonce) PFS_MUST_USE;
/* Check the client's second message. False: it doesn't prove that the client knows the password. */
bool pfs_scram_check(struct pfs_scram *s, const char *message) PFS_MUST_USE;

/* Compute the verifier of an ASCII password with the salt and iteration count of `like`, so that
 * one challenge works for both verifiers. False: `like` isn't a verifier. */
bool pfs_scram_verifier_like(const struct pfs_pg_verifier *like, const char *password,
                             struct pfs_pg_verifier *out) PFS_MUST_USE;

#endif
