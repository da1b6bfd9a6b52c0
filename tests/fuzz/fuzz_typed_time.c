/* Any bytes as a typed time. One that is accepted is the same when printed and read again. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/timetext.h"
#include "base/typed_time.h"

#define NOW UINT64_C(1767441600000000000)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = size ? calloc(1, size + 1) : NULL;
    struct pfs_typed_time t, again;

    if (!text)
        return 0;
    memcpy(text, data, size);
    (void)pfs_typed_time_is_meant(text);
    if (pfs_typed_time_parse(text, NOW, PFS_TIME_PAST, &t) == 0 && t.ns <= NOW) {
        const int err = pfs_typed_time_parse(pfs_time_print(t.ns).s, NOW, PFS_TIME_PAST, &again);

        assert(!err && again.ns == t.ns);
    }
    free(text);
    return 0;
}
