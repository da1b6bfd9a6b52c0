/* Finds the Postgres servers that a text names. It accepts more than libpq does, since other
 * drivers have their own forms of URL. A result never has a password. Threads: any. */
#ifndef PFS_APPS_REHEARSE_GUARD_SERVER_NAMES_H
#define PFS_APPS_REHEARSE_GUARD_SERVER_NAMES_H

#include <stdbool.h>

#include "base/path.h"

#define PFS_SOCKET_PREFIX ".s.PGSQL."

/* As in libpq, both are lists with commas, and either may be "". */
struct pfs_server_names {
    char hosts[1024], ports[128];
};

struct pfs_server_name {
    char host[256]; /* a name, an IP address, or a socket's directory; "": not given */
    unsigned port;  /* 0: not given */
};

/* Read the URL with which the text begins, up to a blank or a quote. False: it isn't Postgres'. */
bool pfs_server_names_from_url(const char *text, struct pfs_server_names *out);
/* Read KEY=VALUE pairs, separated by blanks or, as in .NET, semicolons. Unless `is_expected` is
 * set, the text counts as a connection string only if it names a database or a user. False: the
 * text names no server. */
bool pfs_server_names_from_conninfo(const char *text, bool is_expected,
                                    struct pfs_server_names *out);
/* Read HOST[:PORT][,...], where an IPv6 address is in brackets. */
struct pfs_server_names pfs_server_names_from_address(const char *text);
/* Build the struct from a list of hosts and a list of ports, without parsing them. */
struct pfs_server_names pfs_server_names_of(const char *hosts, const char *ports);

/* Get the server at index i. False: there is no such entry, or it contains a placeholder such as
 * $PGPORT. */
bool pfs_server_names_at(const struct pfs_server_names *names, unsigned i,
                         struct pfs_server_name *out);
/* Return `name` with a missing host set to localhost, and a missing port set to 5432. */
struct pfs_server_name pfs_server_name_complete(struct pfs_server_name name);
/* HOST:PORT, or the path of its socket. */
struct pfs_path pfs_server_name_text(const struct pfs_server_name *name);

/* Whether `word` is in a list of words separated by single spaces. Ignores case. */
bool pfs_word_is_among(const char *word, const char *list);

#endif
