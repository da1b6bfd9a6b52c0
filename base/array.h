/* Heap arrays that grow at the end. */
#ifndef PFS_BASE_ARRAY_H
#define PFS_BASE_ARRAY_H

#include <stddef.h>

#include "base/err.h"

/* Ensure capacity for `more` elements after the first n, each of `size` bytes. `array` points to
 * the caller's pointer to the first element, which is NULL at first. The capacity is computed from
 * n and stored nowhere, so only this function may allocate the array. To remove elements, lower n.
 * Errors: PFS_ENOMEM; the array is unchanged. */
int pfs_array_grow(void *array, size_t n, size_t more, size_t size) PFS_MUST_USE;

#endif
