/* Parses amounts as people write them: "10GB", "1.5 GiB", "1h30m", "7 days". Every command, option
 * and file uses these functions. The decimal separator is a point in every locale. */
#ifndef PFS_BASE_AMOUNT_H
#define PFS_BASE_AMOUNT_H

#include <stdint.h>

#include "base/err.h"

#define PFS_MIB (UINT64_C(1) << 20)

/* An array of units ends with an empty element. */
struct pfs_unit {
    /* The unit's spellings, separated by blanks. Only one-letter names are case-sensitive. */
    const char *names;
    uint64_t value;
};

/* Parse one or more numbers with units and add them up. A number without a unit is multiplied by
 * `alone`; 0 makes a unit mandatory. Errors: PFS_EINVAL; PFS_ERANGE the sum exceeds 64 bits. Sets
 * no message. */
int pfs_amount_parse(const char *text, const struct pfs_unit *units, uint64_t alone,
                     uint64_t *out) PFS_MUST_USE;

/* Parse a size in bytes. K, KB and KiB all mean 1024, and so on. `alone` is as above, except that 0
 * means bytes, and then a number below 4096 (a page) is refused: its unit was probably forgotten.
 * Errors: PFS_EINVAL. */
int pfs_size_parse(const char *text, uint64_t alone, uint64_t *bytes_out) PFS_MUST_USE;

/* For the message about an amount that couldn't be parsed: names the cause if it is a decimal
 * comma, else "". */
const char *pfs_amount_hint(const char *text);

#endif
