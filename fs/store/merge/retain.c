#include "fs/store/merge/retain.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"

int pfs_retain_copy(const struct pfs_retain *from, struct pfs_retain *to)
{
    *to = (struct pfs_retain){
        .horizon = from->horizon, .ceiling = from->ceiling, .descendants = from->descendants};
    if (pfs_array_grow(&to->pins, 0, from->n_pins, sizeof(*to->pins)))
        return PFS_ENOMEM;
    if (from->n_pins)
        memcpy(to->pins, from->pins, from->n_pins * sizeof(*to->pins));
    to->n_pins = from->n_pins;
    return 0;
}

void pfs_retain_release(struct pfs_retain *retain)
{
    free(retain->pins);
    retain->pins = NULL;
    retain->n_pins = 0;
}

/* Index of the first pin at or past lsn. */
static size_t find(const struct pfs_retain *retain, pfs_lsn lsn)
{
    size_t low = 0, high = retain->n_pins;

    while (low < high) {
        size_t mid = low + (high - low) / 2;

        if (retain->pins[mid] < lsn)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

bool pfs_retain_has_pin(const struct pfs_retain *retain, pfs_lsn lsn)
{
    const size_t at = find(retain, lsn);

    return at < retain->n_pins && retain->pins[at] == lsn;
}

int pfs_retain_pin(struct pfs_retain *retain, pfs_lsn lsn)
{
    size_t at = find(retain, lsn);

    if (at < retain->n_pins && retain->pins[at] == lsn)
        return 0;
    if (pfs_array_grow(&retain->pins, retain->n_pins, 1, sizeof(lsn)))
        return PFS_ENOMEM;
    memmove(retain->pins + at + 1, retain->pins + at, (retain->n_pins - at) * sizeof(lsn));
    retain->pins[at] = lsn;
    retain->n_pins++;
    return 0;
}

bool pfs_retain_needs(const struct pfs_retain *retain, pfs_lsn from, pfs_lsn to)
{
    size_t at;

    if (from >= to)
        return false;
    if (to > retain->horizon)
        return true;
    at = find(retain, from);
    return at < retain->n_pins && retain->pins[at] < to;
}

bool pfs_retain_includes(const struct pfs_retain *retain, const struct pfs_retain *other)
{
    if (retain->ceiling && (!other->ceiling || other->ceiling > retain->ceiling))
        return false;
    for (size_t i = 0; i < other->n_pins; i++)
        if (!pfs_retain_needs(retain, other->pins[i], other->pins[i] + 1))
            return false;
    return retain->horizon <= other->horizon;
}
