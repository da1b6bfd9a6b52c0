/* CRC-32C (Castagnoli), the checksum of Postgres' WAL records, pg_control and slots. */
#ifndef PFS_FS_POSTGRES_CRC32C_H
#define PFS_FS_POSTGRES_CRC32C_H

#include <stddef.h>
#include <stdint.h>

/* Extend the checksum of the bytes so far, which is 0 for none, by more bytes. Threads: any. */
uint32_t pfs_crc32c(uint32_t crc, const void *bytes, size_t len_bytes);
/* Like pfs_crc32c(), but always uses lookup tables instead of the CPU's CRC instruction, which
 * pagefs uses only on x86-64. */
uint32_t pfs_crc32c_by_tables(uint32_t crc, const void *bytes, size_t len_bytes);

#endif
