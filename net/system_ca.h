/* Finds the system's CA bundle, for a libcurl that is shipped with pagefs. That libcurl's default
 * path is the one of the distribution on which it was built, and may not exist on this machine. */
#ifndef PFS_NET_SYSTEM_CA_H
#define PFS_NET_SYSTEM_CA_H

/* Return the path of this machine's CA bundle if `built_in`, libcurl's default path, doesn't exist.
 * Returns NULL if `built_in` exists or is NULL, or if no bundle is found. */
const char *pfs_system_ca_find(const char *built_in);

#endif
