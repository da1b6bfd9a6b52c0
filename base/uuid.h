/* UUIDs as text: 8-4-4-4-12 hexadecimal digits. */
#ifndef PFS_BASE_UUID_H
#define PFS_BASE_UUID_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

#define PFS_UUID_TEXT 37

/* Print in lower case. */
void pfs_uuid_print(const uint8_t uuid[16], char text[PFS_UUID_TEXT]);
/* Parse a UUID; text must contain nothing else. Errors: PFS_EINVAL. */
int pfs_uuid_parse(const char *text, uint8_t uuid[16]) PFS_MUST_USE;

/* The id under which safekeepers keep the journals of one incarnation of a volume
 * (fs/layout/binding.h): its uuid, with bytes 10 to 13 changed by XOR. For incarnation 0 it is the
 * uuid. A certificate that names the uuid is valid for all of these ids. */
void pfs_uuid_of_journals(const uint8_t uuid[16], uint32_t incarnation, uint8_t out[16]);
/* Whether two such ids belong to the same volume. */
bool pfs_uuid_same_volume(const uint8_t x[16], const uint8_t y[16]);

#endif
