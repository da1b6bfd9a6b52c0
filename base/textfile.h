/* Reads text files that people edit, whatever their editor's encoding and line ends. */
#ifndef PFS_BASE_TEXTFILE_H
#define PFS_BASE_TEXTFILE_H

#include "base/buf.h"

/* Append the text in `bytes` as UTF-8, with '\n' as line end and a final '\0'. Removes a byte-order
 * mark, converts UTF-16 (with or without a mark) and turns CR LF and CR into '\n'. Bytes that
 * aren't valid UTF-8 are copied unchanged.
 * Errors: PFS_EINVAL it isn't text; PFS_ENOMEM out's maximum would be exceeded. */
int pfs_textfile_decode(const void *bytes, size_t len, struct pfs_buf *out) PFS_MUST_USE;

/* Read a whole file or pipe, and convert it with pfs_textfile_decode(). Errors, with the file's
 * name in the message: those of pfs_textfile_decode(); PFS_ENOENT, PFS_EACCES, PFS_EIO. */
int pfs_textfile_read(const char *path, struct pfs_buf *out) PFS_MUST_USE;
/* Like pfs_textfile_read(), for the file `name` below `dir`, which another user may own
 * (beneath.h). */
int pfs_textfile_read_in(const char *dir, const char *name, struct pfs_buf *out) PFS_MUST_USE;

/* Overwrite and release a buffer that may have held a secret. */
void pfs_textfile_wipe(struct pfs_buf *buf);

/* Strip blanks and line ends from both ends, in place. */
char *pfs_textfile_trim(char *text);

#endif
