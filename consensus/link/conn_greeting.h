/* The format of the greeting, the first bytes that each side of a connection sends (inside TLS).
 * The connecting side greets first. The other side answers with its own greeting, or with a
 * refusal.
 *
 *   off size  field
 *     0    8  checksum  XXH3-64 of bytes 8 to 63
 *     8    8  magic "pfsnet\n\0"
 *    16    1  version of the protocol. The connecting side sends 4, and the answer repeats the
 *             version that it got. pagefs 0.8 accepts 4 in every role, but itself sends 3 as a
 *             writer, 2 as a follower, and 1 for all else except trunks
 *    17    1  role, enum pfs_conn_role
 *    18    1  want, enum pfs_conn_want
 *    19    1  refused, enum pfs_conn_refusal
 *    20    4  zeros
 *    24   16  uuid of the volume; zeros: all that the certificate allows
 *    40    8  node: id
 *    48    8  node: incarnation
 *    56    8  zeros
 *
 * Length, magic and the position of the version are the same in all versions, so that each side can
 * tell which version the other one speaks. */
#ifndef PFS_CONSENSUS_LINK_CONN_GREETING_H
#define PFS_CONSENSUS_LINK_CONN_GREETING_H

#include "consensus/link/conn.h"

#define PFS_GREETING_BYTES   64
#define PFS_GREETING_VERSION 4 /* what this program sends; the first with trunks (channel.h) */
#define PFS_GREETING_PROBE   3 /* the first version with PROBE and the later messages */
#define PFS_GREETING_FOLLOW  2 /* the first version with the follower role */
#define PFS_GREETING_OLDEST  1 /* the oldest version that is accepted */

enum pfs_conn_refusal {
    PFS_CONN_WELCOME = 0,
    PFS_CONN_NO_ROLE = 1,    /* the certificate doesn't confirm the role */
    PFS_CONN_NO_VOLUME = 2,  /* the certificate gives no right to the volume */
    PFS_CONN_NO_VERSION = 3, /* the version isn't supported */
    PFS_CONN_REFUSAL_LIMIT = 4,
};

/* Encode the greeting into buf. */
void pfs_greeting_encode(const struct pfs_greeting *greeting, enum pfs_conn_refusal refused,
                         unsigned char buf[PFS_GREETING_BYTES]);

/* Decode a greeting. Errors: PFS_ECORRUPT `buf` isn't a greeting; PFS_EVERSION the version isn't
 * supported (the message names both versions). */
int pfs_greeting_decode(const unsigned char buf[PFS_GREETING_BYTES], struct pfs_greeting *out,
                        enum pfs_conn_refusal *refused_out) PFS_MUST_USE;

#endif
