/* Any bytes as a client's first packet at the gateway's Postgres port, and as a server's answers.
 * No beginning of a valid packet is decided early, and it doesn't matter how answers are split. */
#include <assert.h>
#include <string.h>

#include "pg/wire/startup.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct pfs_startup s = pfs_startup_decode(data, size);
    struct pfs_login whole = {0}, split = {0};
    unsigned char error[PFS_STARTUP_ERROR_MAX];
    size_t len;

    if (s.kind >= PFS_STARTUP_TLS) {
        assert(size <= PFS_STARTUP_MAX);
        assert(pfs_startup_decode(data, size - 1).kind == PFS_STARTUP_PARTIAL);
        assert(pfs_startup_decode(data, size / 2).kind == PFS_STARTUP_PARTIAL);
    }
    if (s.kind == PFS_STARTUP_PARTIAL)
        assert(size < PFS_STARTUP_MAX);
    if (s.kind == PFS_STARTUP_LOGIN)
        assert(*s.user && (const uint8_t *)s.user + strlen(s.user) < data + size - 1);
    if (s.kind == PFS_STARTUP_LOGIN || s.kind == PFS_STARTUP_INVALID) {
        len = s.user ? pfs_startup_error(error, "28P01", s.user)
                     : pfs_startup_error(error, s.sqlstate, s.why);
        assert(len <= sizeof(error) && len == 1 + (size_t)(error[3] << 8 | error[4]));
        assert(error[len - 2] == 0 && error[len - 1] == 0);
    }
    pfs_login_follow(&whole, data, size);
    for (size_t i = 0; i < size; i++)
        pfs_login_follow(&split, data + i, 1);
    assert(whole.stage == split.stage);
    return 0;
}
