/* WAL records from short descriptions, for the tables of lazy redo's tests. */
#ifndef PFS_TESTS_LIB_REDO_RECORDS_H
#define PFS_TESTS_LIB_REDO_RECORDS_H

#include "fs/postgres/data_page.h"
#include "fs/postgres/wal/pg_record_types.h"

/* Rows name only the fields that matter. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

enum { REDO_DATABASE = 5, TABLE = 100, OTHER_TABLE = 200 };

#define REDO_MAGIC      PFS_PG_MAGIC_15
#define REDO_RECORD_MAX 32768
/* Pages have a text after their header. That of an image is 'I' for block 0 of the main fork. */
#define REDO_TEXT_AT 24

struct redo_ref {
    uint32_t number, block; /* number 0: no reference */
    uint8_t fork, id;       /* id 0: its position */
    bool is_new, has_image, is_shared;
    bool is_zeros;       /* its image is */
    uint32_t tablespace; /* 0: the usual one */
};

/* A list of them ends with zeros. */
struct redo_record {
    unsigned type; /* with the flags of its lowest four bits */
    struct redo_ref refs[4];
    uint32_t main[8];
    uint32_t main_bytes; /* 0: as many as a truncation has. Zeros follow `main` */
    uint32_t xid;
};

/* clang-format off */
#define FILE_OF(number) PFS_TABLESPACE_DEFAULT, REDO_DATABASE, number
#define MAP_PAGE(block) {TABLE, block, PFS_FORK_VISIBLE}
#define CLEARS_BITS     .main = {0, 1 << 24} /* of a delete, a lock or an update's old row */

#define CHANGE(block)    {XLOG_HEAP_DELETE, {{TABLE, block}}}
#define INIT(block)      {XLOG_HEAP_INSERT | XLOG_HEAP_INIT_PAGE, {{TABLE, block, .is_new = true}}}
#define IMAGE(block)     {XLOG_FPI, {{TABLE, block, .has_image = true}}}
#define CLEAR(block)     {XLOG_HEAP_DELETE, {{TABLE, block}}, CLEARS_BITS}
#define CLEAR_BY_REF(block) \
    {XLOG_HEAP_DELETE, {{TABLE, block}, MAP_PAGE((block) / PFS_VISIBLE_BLOCKS)}, CLEARS_BITS}
#define SET_VISIBLE(block) \
    {XLOG_HEAP2_VISIBLE, {MAP_PAGE((block) / PFS_VISIBLE_BLOCKS), {TABLE, block}}}
#define MAKE_EAGER(number) {XLOG_HEAP_DELETE | 1, {{number}}}
#define TRUNCATE_FORKS(blocks, forks) {XLOG_SMGR_TRUNCATE, .main = {blocks, FILE_OF(TABLE), forks}}
#define TRUNCATE(blocks) \
    TRUNCATE_FORKS(blocks, SMGR_TRUNCATE_HEAP | SMGR_TRUNCATE_VM | SMGR_TRUNCATE_FSM)
#define CREATE_FORK(fork) {XLOG_SMGR_CREATE, .main = {FILE_OF(TABLE), fork}}
#define COMMIT            {XLOG_XACT_COMMIT}
/* After a commit's time come flags: 4 announces a list of files, 16 a prepared transaction. */
#define DROP \
    {XLOG_XACT_COMMIT | XLOG_XACT_HAS_INFO, .main = {0, 0, 4, 1, FILE_OF(TABLE)}, .main_bytes = 28}
#define PREPARE(number) {XLOG_XACT_PREPARE, .xid = number}
#define COMMIT_PREPARED(number) \
    {XLOG_XACT_COMMIT_PREPARED | XLOG_XACT_HAS_INFO, .main = {0, 0, 16, number}}
#define NEXT_SEGMENT {XLOG_SWITCH}
/* clang-format on */

#define EACH_ROW(i, rows) for (size_t i = 0; i < sizeof(rows) / sizeof(*(rows)); i++)

/* Encode a record into `bytes`, of REDO_RECORD_MAX, without its link and checksum. The results
 * point into them. */
struct pfs_pg_record redo_encode(const struct redo_record *r, unsigned char *bytes);
struct pfs_pg_record_parts redo_parts(const struct redo_record *r, unsigned char *bytes);

#endif
