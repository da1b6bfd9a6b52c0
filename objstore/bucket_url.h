/* The URLs of buckets, as each cloud's tools spell them. Azure calls a bucket a container.
 *
 *   s3://BUCKET/PREFIX
 *   gs://BUCKET/PREFIX
 *   az://CONTAINER/PREFIX                                  also azure://, abfs:// and abfss://
 *   az://CONTAINER@ACCOUNT.dfs.core.windows.net/PREFIX     the same; .blob. or .dfs.
 *   az://ACCOUNT.blob.core.windows.net/CONTAINER/PREFIX    the same, and https:// */
#ifndef PFS_OBJSTORE_BUCKET_URL_H
#define PFS_OBJSTORE_BUCKET_URL_H

#include "base/path.h"
#include "objstore/objstore.h"

#define PFS_AZURE_SECONDARY "-secondary" /* may follow ACCOUNT (azure_account.h) */

enum pfs_cloud { PFS_CLOUD_NONE, PFS_CLOUD_S3, PFS_CLOUD_AZURE, PFS_CLOUD_GOOGLE };

struct pfs_bucket_url {
    char host[128]; /* of Azure's blob service; "" if the URL has none */
    char bucket[223];
    char prefix[PFS_OBJ_NAME_MAX + 2]; /* "" or "a/b/" */
};

/* The cloud that a bucket's URL belongs to; PFS_CLOUD_NONE if the text isn't such a URL. */
enum pfs_cloud pfs_cloud_of(const char *url);
/* Split the URL of a bucket. Errors: PFS_EINVAL. */
int pfs_bucket_url_parse(const char *url, struct pfs_bucket_url *out) PFS_MUST_USE;
/* Refuse a URL of Azure with a SAS token, before it gets into a message, a file's name or the table
 * of mounts. Errors: PFS_EINVAL. */
int pfs_bucket_url_check_token(const char *url) PFS_MUST_USE;
/* The same for each word of a command line. */
int pfs_bucket_url_check_words(int argc, char *const *argv) PFS_MUST_USE;

/* Whether an endpoint is https://HOST, with a host that ends with `domain`, such as ".example". */
bool pfs_endpoint_is_in(const char *endpoint, const char *domain);
/* The endpoint for gs:// that the environment names, or "". */
struct pfs_path pfs_google_named_endpoint(void);

#endif
