/* The *role block*: lines in postgresql.auto.conf that keep a copy from acting as its original.
 * Postgres reads that file last, wherever its other configuration is, and whoever starts it.
 *
 *     pagefs.role = 'copy 7 ready'      the role, the branch's id, and the state
 *     archive_mode = 'off'
 *     ...
 *     pagefs.role_end = ''
 *
 * The limits are settings, since ALTER SYSTEM drops comments, but keeps the order of settings. It
 * appends its own line, so what the user sets on a copy overrides the block. A branch inherits its
 * parent's block, which then has the wrong id: the branch's own block goes to the end of the file.
 *
 *     state     the next start by pg_ctl or another outside program
 *     pending   is prepared first (fs/mount/start_gate.h), and fails if that doesn't succeed
 *     refused   like pending; the block also has the reason why the last attempt has failed
 *     held      goes ahead. What needs SQL isn't done yet, so the block stops all subscriptions
 *     ready     goes ahead
 *
 * An original has no block, except that it is pending or held until its subscriptions are disabled
 * (PFS_PG_REWOUND_MARK). The functions only transform text. */
#ifndef PFS_FS_POSTGRES_ROLE_BLOCK_H
#define PFS_FS_POSTGRES_ROLE_BLOCK_H

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/path.h"

#define PFS_PG_AUTO_CONF       "postgresql.auto.conf"
#define PFS_PG_AUTO_CONF_BYTES ((size_t)1 << 20) /* a longer file is refused */

/* The setting that stops all subscriptions. */
#define PFS_PG_NO_SUBSCRIPTIONS "max_logical_replication_workers=0"

/* The reason in a pending block. */
#define PFS_PG_NOT_PREPARED                                                                        \
    "pagefs has not prepared this copy yet, and the log of its mount may say why. Try again, or "  \
    "start it once with: pagefs pg start BRANCH"

enum pfs_role_block_state {
    PFS_BLOCK_NONE, /* the file has no block */
    PFS_BLOCK_PENDING,
    PFS_BLOCK_REFUSED,
    PFS_BLOCK_HELD,
    PFS_BLOCK_READY,
    PFS_BLOCK_STATES,
};

struct pfs_role_block {
    enum pfs_role_block_state state;
    bool is_copy;
    uint32_t branch;
};

/* The block of a text. One that can't be understood is that of a pending copy on branch 0. */
struct pfs_role_block pfs_role_block_read(const char *text);

/* Whether a line after the block sets `name`. */
bool pfs_role_block_is_overridden(const char *text, const char *name);

/* How to change the file in place: write `text` at its beginning, and then truncate it. The text
 * covers all of the old one, so a crash in between leaves only empty lines at the end. */
struct pfs_role_edit {
    struct pfs_buf text; /* empty: the file stays as it is */
    size_t final_len;
};

/* Plan to give a text another block; with PFS_BLOCK_NONE, to remove its block. A copy's block
 * begins with the settings that every copy of this major version has. more: further settings, as
 * "NAME=VALUE"; the list ends with NULL. Ownership: the caller releases out->text, also after an
 * error. Errors: those of pfs_buf_add(). */
int pfs_role_block_replace(const char *text, const struct pfs_role_block *block, unsigned version,
                           const char *const *more, struct pfs_role_edit *out) PFS_MUST_USE;

/* A setting with which Postgres refuses to start, and prints `reason`. Programs that only read the
 * configuration, and single-user mode, aren't affected if `is_pending`. */
struct pfs_path pfs_role_block_refusal(const char *reason, bool is_pending);

#endif
