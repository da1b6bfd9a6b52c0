#include "fs/postgres/crc32c.h"

#include <pthread.h>
#include <sys/auxv.h>

#include "base/bytes.h"

#define POLYNOMIAL UINT32_C(0x82F63B78) /* with its bits reversed */

/* tables[k][b]: the remainder of the byte b followed by k zero bytes. With eight of them the loop
 * takes eight bytes at a time ("slicing-by-8"). */
static uint32_t tables[8][256];

static void fill_tables(void)
{
    for (unsigned b = 0; b < 256; b++) {
        uint32_t rest = b;

        for (unsigned bits = 1; bits <= 64; bits++) {
            rest = rest >> 1 ^ (rest & 1 ? POLYNOMIAL : 0);
            if (bits % 8 == 0)
                tables[bits / 8 - 1][b] = rest;
        }
    }
}

uint32_t pfs_crc32c_by_tables(uint32_t crc, const void *bytes, size_t len_bytes)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    const unsigned char *at = bytes;

    pthread_once(&once, fill_tables);
    crc = ~crc;
    for (; len_bytes >= 8; at += 8, len_bytes -= 8) {
        const uint64_t word = pfs_get64(at) ^ crc;

        crc = 0;
#pragma GCC unroll 8
        for (unsigned i = 0; i < 8; i++)
            crc ^= tables[7 - i][word >> 8 * i & 0xFF];
    }
    for (; len_bytes > 0; at++, len_bytes--)
        crc = crc >> 8 ^ tables[0][(crc ^ *at) & 0xFF];
    return ~crc;
}

#if defined(__x86_64__)
#define HAS_INSTRUCTIONS() __builtin_cpu_supports("sse4.2")

__attribute__((target("sse4.2"))) static uint32_t by_processor(uint32_t crc, const void *bytes,
                                                               size_t len_bytes)
{
    const unsigned char *at = bytes;
    uint64_t wide = ~crc;

    for (; len_bytes >= 8; at += 8, len_bytes -= 8)
        wide = __builtin_ia32_crc32di(wide, pfs_get64(at));
    crc = (uint32_t)wide;
    if (len_bytes >= 4) {
        crc = __builtin_ia32_crc32si(crc, pfs_get32(at));
        at += 4;
        len_bytes -= 4;
    }
    for (; len_bytes > 0; at++, len_bytes--)
        crc = __builtin_ia32_crc32qi(crc, *at);
    return ~crc;
}
#elif defined(__aarch64__)
#define HAS_INSTRUCTIONS() (getauxval(AT_HWCAP) & HWCAP_CRC32)

/* In assembly, since gcc and clang disagree on how to enable the intrinsics for one function. */
static uint32_t by_processor(uint32_t crc, const void *bytes, size_t len_bytes)
{
    const unsigned char *at = bytes;

    crc = ~crc;
    for (; len_bytes >= 8; at += 8, len_bytes -= 8)
        __asm__ volatile(".arch_extension crc\ncrc32cx %w0, %w0, %x1"
                         : "+r"(crc)
                         : "r"(pfs_get64(at)));
    for (; len_bytes > 0; at++, len_bytes--)
        __asm__ volatile(".arch_extension crc\ncrc32cb %w0, %w0, %w1" : "+r"(crc) : "r"(*at));
    return ~crc;
}
#endif

uint32_t pfs_crc32c(uint32_t crc, const void *bytes, size_t len_bytes)
{
#ifdef HAS_INSTRUCTIONS
    if (HAS_INSTRUCTIONS())
        return by_processor(crc, bytes, len_bytes);
#endif
    return pfs_crc32c_by_tables(crc, bytes, len_bytes);
}
