/* Host names of Amazon's services. Private to objstore. Source: endpoint rules of S3 in Amazon's
 * SDKs. */
#ifndef PFS_OBJSTORE_AUTH_AWS_HOST_H
#define PFS_OBJSTORE_AUTH_AWS_HOST_H

#include <stdbool.h>
#include <stddef.h>

/* The domain of all services in a region, such as "amazonaws.com". */
const char *pfs_aws_domain(const char *region);

/* The host of S3 in a region, such as "s3.eu-central-1.amazonaws.com". dualstack: the host that
 * also speaks IPv6; fips: the host that uses cryptography validated for FIPS 140. */
void pfs_aws_s3_host(const char *region, bool dualstack, bool fips, char *out, size_t size);

/* For an S3 host of Amazon, return a name for its partition: the group of regions in which a
 * bucket's name is unique. Returns NULL for any other host. */
const char *pfs_aws_s3_partition(const char *host);

#endif
