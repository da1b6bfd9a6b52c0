/* *Scratch databases*: a throwaway cluster keeps the databases that are created in it outside the
 * volume. To create and drop one takes thousands of file operations, which then never reach FUSE.
 *
 *     DATA/base            a link to the scratch directory, DIR
 *     DATA/pagefs.base/    what `base` was: the databases that existed before
 *     DATA/pagefs.scratch  the id of the branch whose server uses DIR
 *     DIR/OID              a scratch database, or a link to an earlier one
 *
 * A branch of such a cluster would lack the scratch databases. So a command that makes one first
 * *captures* them: it pauses the server, and copies them into DATA/pagefs.base.new. That state is
 * like the files after a power failure. Its *stamp* is made last and removed first, and names the
 * server's checkpoint and the end of its WAL.
 *
 * Invariants:
 * 1. Only the branch in pagefs.scratch uses DIR. Any other branch gets its own `base` back before
 *    anything looks into that.
 * 2. A capture is used only if its stamp fits the branch's WAL. So one that a killed command has
 *    left unfinished, or left behind while the server went on, is never used.
 * 3. In a state without a capture, Postgres either recovers a scratch database whole from the WAL,
 *    or refuses connections to it: its PG_VERSION is missing. The other databases work.
 * 4. While `base` is a link, a base backup fails. It would otherwise lack all databases. */
#ifndef PFS_PG_SCRATCH_SCRATCH_DATABASES_H
#define PFS_PG_SCRATCH_SCRATCH_DATABASES_H

#include <jansson.h>

#include "fs/postgres/markers.h"
#include "pg/cluster/cluster.h"

/* --- scratch_databases.c ---------------------------------------------------------------------- */

/* From now on, the running server creates databases in `dir`, which belongs to the cluster's owner.
 * Entries that `dir` has already are kept. This may be called again with another directory; the
 * earlier one must stay. Errors: PFS_ESTALE the branch was replaced; those of files and of
 * pfs_server_pause_and_wait(). */
int pfs_pg_scratch_use(const struct pfs_pg_cluster *c, const char *dir) PFS_MUST_USE;

/* Remove the files of dropped databases from `dir`, an earlier scratch directory. DROP DATABASE
 * leaves them, since they are behind a link. Errors: PFS_EBUSY a database is being created or
 * dropped; those of files and of a session with the running server. */
int pfs_pg_scratch_free_dropped(const struct pfs_pg_cluster *c, const char *dir) PFS_MUST_USE;

/* Whether `base` is a link to a scratch directory. */
bool pfs_pg_scratch_is_linked(const char *data);

/* Whether it is, and this branch is the one that uses the directory. Errors: those of reading. */
int pfs_pg_scratch_is_own(const struct pfs_pg_cluster *c, bool *out) PFS_MUST_USE;

/* The size of the files below a directory, as far as they can be listed. */
uint64_t pfs_pg_scratch_bytes(const char *dir);

/* Establish invariant 1, and move a capture into `base`. Without one, a notice says what may be
 * missing. No server may run, unless the branch is the one that uses the scratch directory. An
 * interrupted call is finished by the next. */
int pfs_pg_scratch_take_in(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* What a capture's stamp must be now. It is stored as the target of the link PFS_PG_STAMP. */
#define PFS_PG_STAMP PFS_PG_CAPTURE_DIR "/.stamp"
int pfs_pg_scratch_stamp(const struct pfs_pg_cluster *c, struct pfs_path *out) PFS_MUST_USE;
/* Remove PFS_PG_CAPTURE_DIR, if it exists. */
int pfs_pg_scratch_drop_capture(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* --- scratch_capture.c ------------------------------------------------------------------------ */

/* The directory beside a local volume that has an entry for each branch with scratch databases. In
 * the entry, PFS_PG_SCRATCH_DATA is a link to the data directory. So a command finds out whether
 * there is anything to capture without opening the branch. */
struct pfs_path pfs_pg_scratch_home(const char *volume);
#define PFS_PG_SCRATCH_DATA "data"

/* Move the scratch databases into the cluster's own branch, which then no longer needs the scratch
 * directory. No server may run. An interrupted call is finished by the next.
 * Errors: PFS_ENOSPC they don't fit into the volume; PFS_EIO they can't be copied. */
int pfs_pg_scratch_move_in(const struct pfs_pg_cluster *c) PFS_MUST_USE;

/* Like pfs_client_ask(). If the request makes a branch or a snapshot from the head of a branch with
 * scratch databases, they are captured first, and its server is paused meanwhile.
 * Errors: also PFS_ENOSPC they don't fit into the volume; PFS_EIO they can't be copied; PFS_EAGAIN
 * the server was resumed too early, and the new branch or snapshot is deleted again. */
int pfs_pg_capture_and_ask(const char *volume, const json_t *request, json_t **reply) PFS_MUST_USE;
/* The same for pfs_client_ask_new(). */
int pfs_pg_capture_and_ask_new(const char *volume, json_t *request, json_t **reply) PFS_MUST_USE;

#endif
