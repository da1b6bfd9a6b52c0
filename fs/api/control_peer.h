/* The server's side of one connection to the control socket: reads the client's request line, and
 * sends the answer while it is being produced.
 *
 * An answer may be too long to hold in memory: a diff has an element for each changed file. So the
 * elements of such a list are sent one by one, after the fields that the answer has before the
 * list, and before those that it gets afterwards. If something fails on the way, the last fields
 * include "error". */
#ifndef PFS_API_CONTROL_PEER_H
#define PFS_API_CONTROL_PEER_H

#include <stdbool.h>

#include "fs/api/api.h"

struct pfs_control_peer {
    int fd;
    bool gone;        /* the client accepts no more data */
    bool has_list;    /* a list has begun */
    size_t n;         /* elements of that list so far */
    uint64_t sent_ns; /* monotonic: when data was last sent to the client */
    size_t len;       /* bytes in out */
    char out[16384];
};

/* Read the client's line, without its newline, into PFS_CONTROL_LINE_MAX bytes. False if the line
 * is too long or doesn't come in time. */
bool pfs_peer_read_line(int fd, char *line);

/* Begin an answer to the client on fd, which is borrowed. */
void pfs_peer_init(struct pfs_control_peer *peer, int fd);
/* Callbacks that send the elements of a long list to the client. The result borrows `peer`. */
struct pfs_api_list pfs_peer_list(struct pfs_control_peer *peer);
/* Send the rest of the answer, or all of it. */
void pfs_peer_end(struct pfs_control_peer *peer, const json_t *answer);

#endif
