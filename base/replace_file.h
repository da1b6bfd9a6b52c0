/* Replaces a file atomically: the content is written to a draft, which is synced and renamed, and
 * then the directory is synced. Readers see either the old or the new content, even after a crash
 * or an error, and the new content is durable on success.
 *
 * A symbolic link at the name of the file or the draft is replaced, never followed. The failpoints
 * NAME-written and NAME-renamed come before and after the rename.
 * Threads: any, but only one writer may use a draft at a time; see has_concurrent_writers. */
#ifndef PFS_BASE_REPLACE_FILE_H
#define PFS_BASE_REPLACE_FILE_H

#include <jansson.h>

#include "base/create_at.h"
#include "base/io.h"

struct pfs_replace_options {
    struct pfs_file_access access;
    /* Sync nothing. A power cut may then leave the file old, empty or incomplete. */
    bool skips_sync;
    /* Give the draft a unique name; the last writer wins. A crash leaves that draft behind. */
    bool has_concurrent_writers;
    const char *draft; /* otherwise its name in the directory; NULL means NAME.new */
};

/* Replace or create dir/name. Unless skips_sync is set, name must not contain a slash. */
int pfs_replace_file(const char *dir, const char *name, const char *text,
                     const struct pfs_replace_options *options) PFS_MUST_USE;
/* The same with a JSON document, and the flags of json_dumps(). */
int pfs_replace_json_file(const char *dir, const char *name, const json_t *json, size_t flags,
                          const struct pfs_replace_options *options) PFS_MUST_USE;

/* The same through a struct pfs_io, which chooses the mode and owner. It always syncs. Both name
 * and dir, the directory that contains it, are relative to the root of io. */
int pfs_io_replace_file(struct pfs_io *io, const char *dir, const char *name, const void *data,
                        size_t len) PFS_MUST_USE;

#endif
