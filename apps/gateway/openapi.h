/* Generates the OpenAPI 3.0 description of the HTTP API from the definitions of its operations. */
#ifndef PFS_APPS_GATEWAY_OPENAPI_H
#define PFS_APPS_GATEWAY_OPENAPI_H

#include "fs/api/operation.h"

/* Generate the description. tables: as for pfs_http_operation_at(). Ownership: the caller frees the
 * text, which is JSON. NULL: out of memory. */
char *pfs_openapi_text(const struct pfs_operation *const *tables);

#endif
