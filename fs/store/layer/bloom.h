/* The split-block Bloom filter of a layer. It is part of the layer's format.
 *
 * It is an array of blocks of 256 bits, eight little-endian words of 32. A key belongs to one block
 * and sets one bit in each of its words, so a query touches one cache line:
 *
 *     hash   XXH3, 64 bits, seed 0, of three 64-bit little-endian numbers: type, a, b
 *     block  (hash >> 32) * blocks >> 32
 *     bit    of word i: (hash's low half * salt[i], 32 bits) >> 27
 *
 * With 12 bits per key, the false-positive rate is about 0.6 %. For dentries and attributes, the
 * low two bits of b are ignored, because names are looked up in groups of four slots.
 *
 * Source: Putze, Sanders, Singler, "Cache-, Hash- and Space-Efficient Bloom Filters", 2007, in the
 * form and with the salts that Apache Parquet uses. */
#ifndef PFS_FS_STORE_LAYER_BLOOM_H
#define PFS_FS_STORE_LAYER_BLOOM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "wal/key.h"

#define PFS_BLOOM_BLOCK_BYTES  32
#define PFS_BLOOM_BITS_PER_KEY 12

/* The hash by which the filter knows a key. */
uint64_t pfs_bloom_hash(const struct pfs_key *key);

/* Bytes of a filter for this many keys: a multiple of PFS_BLOOM_BLOCK_BYTES, 0 for none. */
uint64_t pfs_bloom_bytes(uint64_t keys);

/* Add a hash to the filter in bits[0..len_bytes), which must begin as zeros. */
void pfs_bloom_add(unsigned char *bits, size_t len_bytes, uint64_t hash);

/* False if the hash was never added, and always if the filter is empty. */
bool pfs_bloom_may_have(const unsigned char *bits, size_t len_bytes, uint64_t hash);

#endif
