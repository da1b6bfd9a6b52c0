/* Writes the layers, manifest and catalog of a main branch from a line of text, so that a test can
 * set up exactly the versions that it needs. Failures are cmocka's.
 *
 *     "10: a8 a5 b5 | 20: a15+ b11?20"
 *
 * has two runs of one layer each, which end at positions 10 and 20. Position n stands for the LSN
 * SKETCH_LSN(n). Versions are in the order of a layer: by key, and then newest first.
 *
 *     a8        page a, written whole at 8; the letter m is the time mark instead
 *     a15+      a delta
 *     a15-      a deletion
 *     b11?20    lost versions, which were written anywhere from 11 to 20
 *     20!:      the file of this layer is missing
 *     20*:      this layer's checksum goes into the manifest's given_up */
#ifndef PFS_TESTS_LIB_BRANCH_SKETCH_H
#define PFS_TESTS_LIB_BRANCH_SKETCH_H

#include "base/path.h"
#include "fs/store/manifest.h"
#include "wal/segment.h"

#define SKETCH_DIR    "branches/1"
#define SKETCH_PAGE   8192
#define SKETCH_LSN(n) (PFS_LSN_FIRST + 8 * (pfs_lsn)(n))

struct sketch {
    const char *runs;
    unsigned start, horizon; /* positions */
    unsigned snapshot;       /* 0: there is none */
    unsigned last_record;    /* equal in two copies that end with the same record */
    uint8_t volume;          /* the first byte of its uuid */
};

/* The caller releases *out. */
void sketch_write(struct pfs_io *io, const struct sketch *s, struct pfs_manifest *out);

/* Read the layers back into that notation, and check the bytes of whole pages. A layer that is
 * missing shows no versions. */
struct pfs_path sketch_read(struct pfs_io *io, const struct pfs_manifest *m);

#endif
