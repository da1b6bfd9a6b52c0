/* Reads text files that people edit, whatever their editor's encoding and line ends. */
#ifndef PFS_BASE_TEXTFILE_H
#define PFS_BASE_TEXTFILE_H

#include "base/buf.h"

/* The reason for refusing a file, with advice. */
#define PFS_TEXTFILE_HAS_NUL                                                                       \
    "it contains NUL bytes. If it is UTF-16 without a byte order mark, convert it with `iconv -f " \
    "UTF-16LE -t UTF-8` (or UTF-16BE)"

/* The encoding that a text's byte order mark declares; NULL if it needs no conversion. */
const char *pfs_textfile_encoding(const void *bytes, size_t len);

/* Append the text in `bytes` as UTF-8, with '\n' as line end and a final '\0'. UTF-16 is converted
 * if a byte order mark declares it; nothing is guessed. The mark is removed, and CR LF and CR
 * become '\n'. Other bytes are copied unchanged, even if they aren't valid UTF-8.
 * Errors: PFS_EINVAL it isn't text; PFS_ENOMEM out's maximum would be exceeded; PFS_ENOTSUP the C
 * library lacks its converter. */
int pfs_textfile_decode(const void *bytes, size_t len, struct pfs_buf *out) PFS_MUST_USE;
/* Like pfs_textfile_decode(), for bytes that are known to be "UTF-16LE" or "UTF-16BE". */
int pfs_textfile_decode_as(const char *encoding, const void *bytes, size_t len,
                           struct pfs_buf *out) PFS_MUST_USE;

/* Read a whole file or pipe, and convert it with pfs_textfile_decode(). Errors, with the file's
 * name in the message: those of pfs_textfile_decode(); PFS_ENOENT, PFS_EACCES, PFS_EIO. */
int pfs_textfile_read(const char *path, struct pfs_buf *out) PFS_MUST_USE;
/* Like pfs_textfile_read(), for the file `name` below `dir`, which another user may own
 * (beneath.h). */
int pfs_textfile_read_in(const char *dir, const char *name, struct pfs_buf *out) PFS_MUST_USE;

/* Read a file that a program wrote: append its bytes as they are, and a '\0'. dir is as for
 * pfs_textfile_read_in(), or NULL if `name` is a trusted path. */
int pfs_textfile_read_verbatim(const char *dir, const char *name, struct pfs_buf *out) PFS_MUST_USE;

/* Overwrite and release a buffer that may have held a secret. */
void pfs_textfile_wipe(struct pfs_buf *buf);

/* Strip blanks and line ends from both ends, in place. */
char *pfs_textfile_trim(char *text);

#endif
