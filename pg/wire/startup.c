#include "pg/wire/startup.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#define REQUEST(n)     (1234U << 16 | (n))
#define TLS_HANDSHAKE  0x16
#define CANCEL_KEY_MAX 256

static uint32_t u32_at(const unsigned char *at)
{
    uint32_t n;

    memcpy(&n, at, sizeof(n));
    return ntohl(n);
}

static struct pfs_startup invalid(const char *sqlstate, const char *why)
{
    return (struct pfs_startup){PFS_STARTUP_INVALID, .sqlstate = sqlstate, .why = why};
}

/* Postgres would take the last of two users, so there must be no doubt about which is meant. */
static struct pfs_startup decode_login(const char *at, const char *end)
{
    const char *user = NULL;

    if (at == end || end[-1] != 0)
        return invalid("08P01", "invalid startup packet layout");
    while (at < end - 1 && *at) {
        const char *value = at + strlen(at) + 1;

        if (value >= end)
            break;
        if (strcmp(at, "user") == 0) {
            if (user)
                return invalid("08P01", "the startup packet names two users");
            user = value;
        }
        at = value + strlen(value) + 1;
    }
    if (at != end - 1)
        return invalid("08P01", "invalid startup packet layout");
    if (!user || !*user)
        return invalid("28000", "no PostgreSQL user name specified in startup packet");
    return (struct pfs_startup){PFS_STARTUP_LOGIN, .user = user};
}

struct pfs_startup pfs_startup_decode(const unsigned char *bytes, size_t len)
{
    uint32_t size, code;

    if (len > 0 && bytes[0] == TLS_HANDSHAKE)
        return (struct pfs_startup){.kind = PFS_STARTUP_HELLO};
    if (len < 4)
        return (struct pfs_startup){.kind = PFS_STARTUP_PARTIAL};
    size = u32_at(bytes);
    if (size < 8 || size > PFS_STARTUP_MAX)
        return invalid("08P01", "invalid length of startup packet: this port is for Postgres");
    if (len < size)
        return (struct pfs_startup){.kind = PFS_STARTUP_PARTIAL};
    if (len > size)
        return invalid("08P01", "received data before the first packet was answered");
    code = u32_at(bytes + 4);
    if (code == REQUEST(5678) && size >= 16 && size <= 12 + CANCEL_KEY_MAX)
        return (struct pfs_startup){PFS_STARTUP_CANCEL, .pid = (int32_t)u32_at(bytes + 8)};
    if (code == REQUEST(5679) && size == 8)
        return (struct pfs_startup){.kind = PFS_STARTUP_TLS};
    if (code == REQUEST(5680) && size == 8)
        return (struct pfs_startup){.kind = PFS_STARTUP_GSSAPI};
    if (code >> 16 != 3)
        return invalid("0A000", "unsupported frontend protocol: the gateway supports version 3");
    return decode_login((const char *)bytes + 8, (const char *)bytes + size);
}

size_t pfs_startup_strip_user(unsigned char *packet, const char *user)
{
    const size_t at = (size_t)(user - (const char *)packet);
    const size_t cut = strchr(user, '.') ? strcspn(user, ".") + 1 : 0, len = u32_at(packet) - cut;
    const uint32_t size = htonl((uint32_t)len);

    memmove(packet + at, packet + at + cut, len - at);
    memcpy(packet, &size, sizeof(size));
    return len;
}

size_t pfs_startup_error(unsigned char out[PFS_STARTUP_ERROR_MAX], const char *sqlstate,
                         const char *text)
{
    /* The zero byte that snprintf() adds ends the list of fields. */
    const int fields = 1 + snprintf((char *)out + 5, PFS_STARTUP_ERROR_MAX - 5,
                                    "SFATAL%cVFATAL%cC%.5s%cM%.600s%c", 0, 0, sqlstate, 0, text, 0);
    const uint32_t size = htonl(4 + (uint32_t)fields);

    out[0] = 'E';
    memcpy(out + 1, &size, sizeof(size));
    return 5 + (size_t)fields;
}

void pfs_login_follow(struct pfs_login *l, const unsigned char *bytes, size_t len)
{
    for (size_t i = 0; i < len && l->stage < PFS_LOGIN_ADMITTED; i++) {
        if (l->seen < sizeof(l->head))
            l->head[l->seen] = bytes[i];
        l->seen++;
        if (l->seen == sizeof(l->head) && l->head[0] == 'R') {
            if (u32_at(l->head + 5) != 0)
                l->stage = PFS_LOGIN_ASKED;
            else
                l->stage = l->stage == PFS_LOGIN_ASKED ? PFS_LOGIN_ADMITTED : PFS_LOGIN_UNASKED;
        }
        if (l->seen >= 5 && l->seen > u32_at(l->head + 1))
            l->seen = 0;
    }
}
