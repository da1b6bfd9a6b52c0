#include "consensus/link/conn_greeting.h"

#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"

static const unsigned char magic[8] = "pfsnet\n";

void pfs_greeting_encode(const struct pfs_greeting *greeting, enum pfs_conn_refusal refused,
                         unsigned char buf[PFS_GREETING_BYTES])
{
    memset(buf, 0, PFS_GREETING_BYTES);
    memcpy(buf + 8, magic, sizeof(magic));
    buf[16] = greeting->version ? greeting->version : PFS_GREETING_VERSION;
    buf[17] = (unsigned char)greeting->role;
    buf[18] = (unsigned char)greeting->want;
    buf[19] = (unsigned char)refused;
    memcpy(buf + 24, greeting->uuid, 16);
    pfs_put64(buf + 40, greeting->node.id);
    pfs_put64(buf + 48, greeting->node.incarnation);
    pfs_put64(buf, pfs_checksum(buf + 8, PFS_GREETING_BYTES - 8));
}

int pfs_greeting_decode(const unsigned char buf[PFS_GREETING_BYTES], struct pfs_greeting *out,
                        enum pfs_conn_refusal *refused_out)
{
    if (memcmp(buf + 8, magic, sizeof(magic)) != 0)
        return pfs_fail(PFS_ECORRUPT, buf[0] == 0x16 && buf[1] == 3
                                          ? "it speaks TLS, but no certificate is set up here"
                                          : "it didn't send a pagefs greeting");
    if (buf[16] < PFS_GREETING_OLDEST || buf[16] > PFS_GREETING_VERSION)
        return pfs_fail(PFS_EVERSION,
                        "it speaks protocol version %u, and this program version %d: update the "
                        "older of the two",
                        buf[16], PFS_GREETING_VERSION);
    if (pfs_get64(buf) != pfs_checksum(buf + 8, PFS_GREETING_BYTES - 8))
        return pfs_fail(PFS_ECORRUPT, "its greeting was damaged in transit");
    if (buf[17] < PFS_ROLE_WRITER || buf[17] > PFS_ROLE_FOLLOWER ||
        (buf[17] == PFS_ROLE_FOLLOWER && buf[16] < PFS_GREETING_FOLLOW) ||
        buf[18] < PFS_WANT_TALK ||
        buf[18] > (buf[16] < PFS_GREETING_VERSION ? PFS_WANT_CALLS : PFS_WANT_CHANNELS) ||
        buf[19] >= PFS_CONN_REFUSAL_LIMIT || pfs_get32(buf + 20) || pfs_get64(buf + 56))
        return pfs_fail(PFS_ECORRUPT, "its greeting makes no sense");
    out->version = buf[16];
    out->role = buf[17];
    out->want = buf[18];
    *refused_out = buf[19];
    memcpy(out->uuid, buf + 24, 16);
    out->node.id = pfs_get64(buf + 40);
    out->node.incarnation = pfs_get64(buf + 48);
    return 0;
}
