/* Finds the system's certificates for a libcurl that came with pagefs. Such a libcurl looks for
 * them where the distribution that built it has them. */
#ifndef PFS_NET_SYSTEM_CA_H
#define PFS_NET_SYSTEM_CA_H

/* built_in: the file that libcurl would use, or NULL. Returns this machine's file, or NULL if
 * libcurl needs no help. */
const char *pfs_system_ca_find(const char *built_in);

#endif
