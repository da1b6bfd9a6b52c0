/* Sealed documents: small JSON files that people can read, with a checksum against damage.
 *
 *   <magic> <version> <length of body> <XXH3-64 of body, 16 hex digits>\n
 *   <body: JSON, then \n>
 *
 * They are replaced atomically. The volume file and the manifests use this format. */
#ifndef PFS_STORE_SEALED_H
#define PFS_STORE_SEALED_H

#include <jansson.h>

#include "base/err.h"
#include "base/io.h"

#define PFS_SEALED_MAX ((size_t)64 << 20)

/* Encode a document as the whole text of the file, which the caller frees. Errors: PFS_ENOSPC the
 * text would exceed PFS_SEALED_MAX; PFS_ENOMEM. */
int pfs_sealed_text(const char *name, const char *magic, unsigned version, const json_t *doc,
                    char **text_out, size_t *len_out) PFS_MUST_USE;
/* Like pfs_sealed_text(), but `body` is already JSON text, without its final newline. */
int pfs_sealed_wrap(const char *name, const char *magic, unsigned version, const char *body,
                    char **text_out, size_t *len_out) PFS_MUST_USE;
/* Decode the text of a sealed document; `name` is for messages. Errors and ownership: as for
 * pfs_sealed_read(). */
int pfs_sealed_parse(const char *name, const void *text, size_t len, const char *magic,
                     unsigned version, json_t **doc_out) PFS_MUST_USE;

/* Write doc (borrowed) durably to `name` in `dir` (both below io). Errors: PFS_ENOSPC, also if the
 * text would exceed PFS_SEALED_MAX. */
int pfs_sealed_write(struct pfs_io *io, const char *dir, const char *name, const char *magic,
                     unsigned version, const json_t *doc) PFS_MUST_USE;

/* Read and verify the document in the file `name`. Errors: PFS_ENOENT; PFS_ECORRUPT (the message
 * names the file and the problem); PFS_EVERSION its version is newer than `version`. Ownership: the
 * caller releases *doc_out with json_decref(). */
int pfs_sealed_read(struct pfs_io *io, const char *name, const char *magic, unsigned version,
                    json_t **doc_out) PFS_MUST_USE;

/* Numbers that don't fit JSON's signed 64-bit integers are strings of 16 hex digits. */
json_t *pfs_json_hex64(uint64_t value);
/* Read the number in the field `key`. Errors: PFS_ECORRUPT, with the key in the message. */
int pfs_json_get_hex64(const json_t *doc, const char *key, uint64_t *out) PFS_MUST_USE;
int pfs_json_get_uint(const json_t *doc, const char *key, uint64_t *out) PFS_MUST_USE;

#endif
