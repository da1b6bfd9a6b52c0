/* Bytes as hexadecimal text, in lower case. */
#ifndef PFS_BASE_HEX_H
#define PFS_BASE_HEX_H

#include <stddef.h>

/* Write len bytes as 2 * len hexadecimal digits and a '\0'. */
void pfs_hex_encode(const unsigned char *bytes, size_t len, char *text);

#endif
