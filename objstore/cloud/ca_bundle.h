/* Finds the certificates of private authorities that a cloud's own tools would trust. Private to
 * objstore. The first of these settings that is set is used:
 *
 *   S3       $AWS_CA_BUNDLE, the profile's ca_bundle, $REQUESTS_CA_BUNDLE
 *   Azure    $REQUESTS_CA_BUNDLE, $CURL_CA_BUNDLE
 *   Google   $CLOUDSDK_CORE_CUSTOM_CA_CERTS_FILE, gcloud's property core/custom_ca_certs_file,
 *            $REQUESTS_CA_BUNDLE
 *
 * Sources: _get_verify_value() in botocore; the Python library requests, which az and Google's
 * libraries use; gcloud's properties. */
#ifndef PFS_OBJSTORE_CLOUD_CA_BUNDLE_H
#define PFS_OBJSTORE_CLOUD_CA_BUNDLE_H

#include "objstore/store_options.h"

/* Return the absolute path of the file or directory with the certificates, or "". An unreadable
 * configuration file is ignored: the store may need no such certificate, and reports an error if it
 * does. */
struct pfs_path pfs_ca_bundle_find(enum pfs_cloud cloud, const struct pfs_obj_options *options);

#endif
