/* A crashed cluster in a volume, made without Postgres, and a worker that stands in for it.
 * Failures are cmocka's.
 *
 * The records after the checkpoint have the transactions 'a', 'b' and so on. The worker appends
 * those letters to the text of a page (redo_records.h), so "Sbc" is a stored page to which the
 * second and the third record were applied. A page that began as zeros has a '-' first. */
#ifndef PFS_TESTS_LIB_REDO_FIXTURE_H
#define PFS_TESTS_LIB_REDO_FIXTURE_H

#include <pthread.h>

#include "fs/postgres/redo/lazy_files.h"
#include "fs/postgres/redo/redo_channel.h"
#include "fs/postgres/redo/wal_writer.h"
#include "fs/volume/volume.h"
#include "tests/lib/redo_records.h"

#define REDO_SEGMENT  (UINT32_C(1) << 20) /* the WAL begins with the second one */
#define REDO_BRANCHES 4
#define REDO_KEPT     32

/* Offsets in its pg_control. */
enum redo_field {
    CONTROL_LAYOUT = 8,
    CONTROL_STATE = 16,
    CONTROL_CHECKPOINT = 32,
    CONTROL_REDO = 40,
    CONTROL_TIMELINE = 48,
    CONTROL_MINIMUM = 136,
    CONTROL_MINIMUM_TIMELINE = 144,
    CONTROL_BACKUP_START = 152,
    CONTROL_TRACKS_COMMITS = 200,
    CONTROL_ALIGN = 204,
    CONTROL_BLOCK = 216,
    CONTROL_FILE_BLOCKS = 220,
    CONTROL_WAL_PAGE = 224,
    CONTROL_SEGMENT = 228,
    CONTROL_CHECKSUMS = 252,
    CONTROL_CRC = 288,
};

struct redo_fixture {
    char dir[256];
    struct pfs_volume_dir *volume_dir;
    struct pfs_volume *volume;
    struct pfs_tree *trees[REDO_BRANCHES], *tree;
    unsigned n_trees, n_clusters;

    uint64_t data;
    struct pfs_control_image control;
    struct pfs_wal_writer wal;
    unsigned n_records;                     /* after the checkpoint */
    pfs_lsn lsn[REDO_KEPT], end[REDO_KEPT]; /* of the checkpoint, and of the first of them */

    struct pfs_crashed_cluster cluster;
    struct pfs_redo_index index;
    struct pfs_lazy_files files;
};

/* Of cmocka, for a group; *state is the fixture. */
int redo_setup(void **state);
int redo_teardown(void **state);

/* Begin another cluster. It has a checkpoint, and the tables have four blocks and a page of the
 * visibility map; each block is stored as it was at the checkpoint. */
void redo_begin(struct redo_fixture *x);
/* Go on in a new branch of this one. */
void redo_fork(struct redo_fixture *x, const char *from, const char *name);

/* Append to the WAL. */
void redo_add(struct redo_fixture *x, struct redo_record record);
void redo_add_all(struct redo_fixture *x, const struct redo_record *list);
/* Change pg_control. */
void redo_set(struct redo_fixture *x, enum redo_field field, uint32_t value);

/* Files, by their paths below the data directory. Writing and resizing create them. */
uint64_t redo_find(struct redo_fixture *x, const char *path);
void redo_write(struct redo_fixture *x, const char *path, const void *bytes, size_t len,
                uint64_t off);
void redo_read(struct redo_fixture *x, const char *path, void *bytes, size_t len, uint64_t off);
void redo_resize(struct redo_fixture *x, const char *path, uint64_t size_bytes);
void redo_remove(struct redo_fixture *x, const char *path);
uint64_t redo_size(struct redo_fixture *x, const char *path);
struct pfs_path redo_segment_path(pfs_lsn lsn);

/* The pages of TABLE. A stored one has the text "S", and a valid checksum. */
struct pfs_fork_name redo_path(unsigned fork, uint32_t block);
void redo_store_page(struct redo_fixture *x, unsigned fork, uint32_t block, pfs_lsn lsn);
void redo_read_page(struct redo_fixture *x, unsigned fork, uint32_t block, unsigned char *page);
struct pfs_path redo_page_text(struct redo_fixture *x, unsigned fork, uint32_t block);

/* Open x->cluster anew; the second also builds x->index and opens x->files. */
int redo_open(struct redo_fixture *x) PFS_MUST_USE;
int redo_index(struct redo_fixture *x) PFS_MUST_USE;

/* Fail the test, with the name of a table's row, unless the result is 0 or, if `words` isn't NULL,
 * an error whose message has them. */
void redo_expect(const char *row, int result, const char *words);

struct redo_worker_stub {
    int mount_fd; /* the other end, which the test closes */
    _Atomic enum { WORKER_ANSWERS, WORKER_FAILS, WORKER_ANSWERS_SHORT, WORKER_STALLS } behavior;
    atomic_uint n_rounds; /* messages with pages */
    atomic_bool has_offer, has_goodbye, has_ended;
    struct pfs_redo_offer offer;
    struct pfs_path last_error; /* with which the connection has ended */
    int fd;
    pthread_t thread;
};
void redo_worker_start(struct redo_worker_stub *w);
void redo_worker_stop(struct redo_worker_stub *w);

#endif
