/* The URL of a volume that pageservers serve:
 *
 *     pagefs://HOSTS/NAME    one of the volumes below their prefix
 *     pagefs://HOSTS/UUID    the volume with this uuid, whether they serve one or many
 *     pagefs://HOSTS         their only volume; or, if they serve many, all of them
 *
 * HOSTS is HOST[:PORT], or several with '+' or ',' between them. */
#ifndef PFS_SERVE_SERVED_URL_H
#define PFS_SERVE_SERVED_URL_H

#include <stdint.h>

#include "base/path.h"

#define PFS_SERVED_SCHEME "pagefs://"
#define PFS_SERVED_PORT   "5455"

struct pfs_served_url {
    struct pfs_path addresses; /* "host:port+host:port" */
    struct pfs_path name;      /* the volume's name; "": the URL names no volume, or has a uuid */
    uint8_t uuid[16];          /* zeros: the URL has no uuid */
};

/* Whether the text looks like such a URL. */
bool pfs_served_is_url(const char *text);
/* Parse such a URL. Errors: PFS_EINVAL it names no pageserver. */
int pfs_served_url_parse(const char *url, struct pfs_served_url *out) PFS_MUST_USE;
/* Whether two URLs certainly mean the same volume: they are equal, or they name the same volume and
 * have a pageserver in common. */
bool pfs_served_url_same(const char *a, const char *b);
/* The URL without its volume. */
struct pfs_path pfs_served_url_hosts(const char *url);

#endif
