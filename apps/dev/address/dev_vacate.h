/* Before a command stops a server, the addresses take their sessions off it: only a running server
 * can tell what state a session has.
 *
 * The command makes a symbolic link with the server's pid, and sends the address SIGURG, which one
 * of an older release ignores. The address removes the link when it is done. */
#ifndef PFS_APPS_DEV_ADDRESS_DEV_VACATE_H
#define PFS_APPS_DEV_ADDRESS_DEV_VACATE_H

#include "apps/dev/dev_project.h"

/* In a command that has the project open: ask all addresses, and wait a few seconds at most. A
 * session that hasn't left by then gets an error for its next statement. server may be 0. */
void dev_vacate(const struct dev_project *p, pid_t server);

/* In an address's process: catch the signal; get the server to vacate, or 0; confirm that. */
void dev_vacate_listen(void);
pid_t dev_vacate_asked(const struct dev_project *p);
void dev_vacate_done(const struct dev_project *p);

#endif
