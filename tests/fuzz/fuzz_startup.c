/* Any bytes as a client's first packet, and as a server's answers. No beginning of a valid packet
 * is decided early, and it doesn't matter how answers are split. */
#include <assert.h>

#include "pg/wire/login_progress.h"
#include "pg/wire/startup.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_parameters(struct pfs_startup s, const char *last)
{
    const char *name, *value;
    unsigned users = 0;

    while (pfs_startup_next_parameter(&s, &name, &value)) {
        assert(value + strlen(value) < last);
        assert((value == s.user) == (strcmp(name, "user") == 0));
        users += value == s.user;
    }
    assert(users == 1 && *s.user);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct pfs_startup s = pfs_startup_decode(data, size);
    const enum pfs_pg_caller caller = pfs_pg_caller_of(data, size);
    struct pfs_login whole = {0}, split = {0};

    if (s.kind >= PFS_STARTUP_SSL_REQUEST) {
        const bool cancels = s.kind == PFS_STARTUP_CANCEL_REQUEST;

        assert(size <= PFS_STARTUP_MAX);
        assert(caller == (cancels ? PFS_PG_CALLER_CANCEL : PFS_PG_CALLER_CLIENT));
        assert(pfs_startup_decode(data, size - 1).kind == PFS_STARTUP_PARTIAL);
        assert(pfs_startup_decode(data, size / 2).kind == PFS_STARTUP_PARTIAL);
    }
    if (s.kind == PFS_STARTUP_PARTIAL)
        assert(size < PFS_STARTUP_MAX);
    if (s.kind == PFS_STARTUP_INVALID)
        assert(strlen(s.sqlstate) == 5 && *s.why);
    if (s.kind == PFS_STARTUP_MESSAGE)
        check_parameters(s, (const char *)data + size - 1);
    pfs_login_follow(&whole, data, size);
    for (size_t i = 0; i < size; i++)
        pfs_login_follow(&split, data + i, 1);
    assert(whole.stage == split.stage);
    return 0;
}
