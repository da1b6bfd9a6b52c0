#include "base/array.h"

#include <stdlib.h>
#include <string.h>

static size_t capacity_for(size_t n)
{
    if (n <= 16)
        return n ? 16 : 0;
    return (size_t)2 << (63 - __builtin_clzll(n - 1)); /* the next power of two */
}

int pfs_array_grow(void *array, size_t n, size_t more, size_t size)
{
    void *at;

    if (n + more <= capacity_for(n))
        return 0;
    memcpy(&at, array, sizeof(at)); /* the caller's pointer may have any type */
    at = reallocarray(at, capacity_for(n + more), size);
    if (!at)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    memcpy(array, &at, sizeof(at));
    return 0;
}
