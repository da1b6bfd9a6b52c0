/* Parses the stores' XML responses with libexpat, as far as pagefs needs that. */
#ifndef PFS_OBJSTORE_CLOUD_XML_H
#define PFS_OBJSTORE_CLOUD_XML_H

#include <stddef.h>

#include "base/err.h"

/* Called at the end of each element, with the names from the root on
 * ("ListBucketResult/Contents/Key", without namespaces) and the text directly in it, at most 8 KiB.
 * A nonzero result ends the parse and is returned. */
typedef int pfs_xml_cb(void *ctx, const char *path, const char *text);

/* Parse a document, and call `cb` for each element. Errors: PFS_EIO the document isn't valid XML,
 * is truncated, has a DOCTYPE, or is nested too deeply; PFS_ENOMEM. */
int pfs_xml_parse(const void *data, size_t len, pfs_xml_cb *cb, void *ctx) PFS_MUST_USE;

#endif
