/* Samples of real clusters, in tests/unit/golden/postgres/VERSION, and what pagefs reads in them,
 * in the words of pg_controldata and pg_waldump. `make postgres-samples` writes them anew;
 * those before 13 have only a control file. */
#ifndef PFS_TESTS_LIB_PG_SAMPLE_H
#define PFS_TESTS_LIB_PG_SAMPLE_H

#include <stdio.h>

#include "fs/postgres/wal/pg_wal_reader.h"

/* A file of a version's sample, which must exist. Returns its length. */
size_t pg_sample_read(unsigned version, const char *name, void *buf, size_t size);
/* Its control file: PFS_PG_CONTROL_BYTES. */
void pg_sample_control(unsigned version, unsigned char *bytes);
/* Change a field of a control file, and put a new checksum at crc_at. */
void pg_sample_set(unsigned char *bytes, size_t at, uint32_t value, size_t crc_at);

/* Make a directory for a test; remove it with all that it has. Write a file below it, with the
 * directories that lead there. */
void pg_dir_make(char dir[static 256]);
void pg_dir_remove(const char *dir);
void pg_dir_put(const char *dir, const char *name, const void *bytes, size_t len_bytes);
void pg_dir_put_text(const char *dir, const char *name, const char *text);

/* Print each field with the label that pg_controldata gives it, in its order. */
void pg_print_control(FILE *f, const struct pfs_pg_control *c);
/* A pfs_pg_record_cb that prints a line to the FILE: LSN, length, transaction, resource manager
 * and, for the types that pagefs tells apart, what it is. */
int pg_print_record(void *f, const struct pfs_pg_record *record);

#endif
