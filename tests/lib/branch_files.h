/* A few files of pages that can't be compressed, on a branch of an open volume, and what they must
 * contain. Each call opens the branch's tree and closes it again. Failures are cmocka's. */
#ifndef PFS_TESTS_LIB_BRANCH_FILES_H
#define PFS_TESTS_LIB_BRANCH_FILES_H

#include "fs/volume/volume.h"

#define FILES_MAX  4
#define FILE_PAGES 32

/* Zeros: there are no files. A copy of it describes an earlier state. */
struct branch_files {
    struct {
        unsigned n_pages;               /* 0: the file doesn't exist */
        uint32_t contents[FILE_PAGES];  /* 0: zeros */
        uint32_t n_patches[FILE_PAGES]; /* small changes since */
    } at[FILES_MAX];
};

enum files_change {
    FILES_WRITE,    /* new contents, which are journaled whole */
    FILES_PATCH,    /* a few bytes, which become deltas */
    FILES_TRUNCATE, /* cut the file at the first page, and extend it to the end of the range */
    FILES_REMOVE
};

/* Change the pages [first, end) of a file, which is created if necessary. */
void files_change(struct pfs_volume *vol, const char *branch, struct branch_files *files,
                  enum files_change how, unsigned file, unsigned first, unsigned end);
/* Check that a branch, snapshot or other point shows exactly these files. */
void files_expect(struct pfs_volume *vol, const char *point, const struct branch_files *files);

/* The size of a branch's layers, in whole pages; with id 0, of all branches. */
unsigned files_stored_pages(struct pfs_volume *vol, uint32_t id);

#endif
