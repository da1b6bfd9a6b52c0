#include "base/uuid.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

void pfs_uuid_print(const uint8_t u[16], char text[37])
{
    snprintf(text, 37, "%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x", u[0],
             u[1], u[2], u[3], u[4], u[5], u[6], u[7], u[8], u[9], u[10], u[11], u[12], u[13],
             u[14], u[15]);
}

static int digit(char hex)
{
    return hex <= '9' ? hex - '0' : (hex | ('a' - 'A')) - 'a' + 10;
}

int pfs_uuid_parse(const char *text, uint8_t u[16])
{
    const char *p = text;

    for (int i = 0; i < 16; i++) {
        if (*p == '-')
            p++;
        if (!isxdigit((unsigned char)p[0]) || !isxdigit((unsigned char)p[1]))
            return pfs_fail(PFS_EINVAL, "'%s' isn't a UUID", text);
        u[i] = (uint8_t)(digit(p[0]) << 4 | digit(p[1]));
        p += 2;
    }
    return *p == '\0' ? 0 : pfs_fail(PFS_EINVAL, "'%s' isn't a UUID", text);
}

#define INCARNATION_AT  10
#define INCARNATION_END 14

void pfs_uuid_of_journals(const uint8_t uuid[16], uint32_t incarnation, uint8_t out[16])
{
    memmove(out, uuid, 16);
    for (unsigned i = INCARNATION_AT; i < INCARNATION_END; i++, incarnation >>= 8)
        out[i] ^= (uint8_t)incarnation;
}

bool pfs_uuid_same_volume(const uint8_t x[16], const uint8_t y[16])
{
    return memcmp(x, y, INCARNATION_AT) == 0 &&
           memcmp(x + INCARNATION_END, y + INCARNATION_END, 16 - INCARNATION_END) == 0;
}
