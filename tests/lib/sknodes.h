/* Safekeepers in threads of a test, each with a directory of its own below a temporary one. What
 * can't go wrong here is asserted. */
#ifndef PFS_TESTS_LIB_SKNODES_H
#define PFS_TESTS_LIB_SKNODES_H

#include <jansson.h>
#include <pthread.h>

#include "consensus/safekeeper/safekeeper.h"
#include "tests/lib/skwriter.h"

#define SKNODES_MAX 5

struct sknode {
    char dir[96];
    char address[64]; /* the same after a restart */
    int port_fd;      /* see held_port.h */
    struct pfs_safekeeper_config config;
    struct pfs_safekeeper *sk; /* NULL: it doesn't run */
    pthread_t thread;
    int result; /* of run() */
};

struct sknodes {
    char top[64];
    struct pfs_tls *tls;               /* of who connects; NULL: plain */
    struct sknode at[SKNODES_MAX + 1]; /* by id, from 1 on */
};

void sknodes_begin(struct sknodes *nodes);
void sknodes_end(struct sknodes *nodes);

/* Start safekeeper id, as nodes->at[id].config says; stop it: it must end without an error. */
void sknode_start(struct sknodes *nodes, unsigned id);
void sknode_stop(struct sknodes *nodes, unsigned id);
/* What pfs_safekeeper_create says, if it fails. */
int sknode_try(struct sknodes *nodes, unsigned id);
/* Remove its data directory. */
void sknode_wipe(struct sknodes *nodes, unsigned id);

/* Its report; of the first volume the branch, borrowed from it: NULL if there is none. */
json_t *sknode_report(struct sknodes *nodes, unsigned id);
json_t *sknode_branch(json_t *report, uint32_t branch);
pfs_lsn sknode_lsn(json_t *branch, const char *field);
/* The value of a line of its metrics that begins with name and a blank; -1: there is none. Metrics
 * are up to a second old. */
double sknode_metric(struct sknodes *nodes, unsigned id, const char *name);
/* Turns of the writer until that value is between least and most. */
void sknode_until_metric(struct sknodes *nodes, unsigned id, struct skwriter *w, const char *name,
                         double least, double most);

/* Turns of the writer until it is unready for a reason with this text; NULL: until it is ready. */
void sknode_until_unready(struct sknodes *nodes, unsigned id, struct skwriter *w, const char *text);

/* Turns of these writers (up to NULL) until cond(w, ctx) says yes of the first; after 60 s the test
 * is aborted. */
void sknodes_until(bool (*cond)(struct skwriter *w, void *ctx), void *ctx, ...);
/* The usual conditions. */
bool sk_connected(struct skwriter *w, void *ctx);
bool sk_leads(struct skwriter *w, void *ctx);
bool sk_committed(struct skwriter *w, void *ctx);
/* A writer that is connected to safekeepers first to last. */
struct skwriter *sknodes_writer(struct sknodes *nodes, const uint8_t uuid[16], uint32_t branch,
                                unsigned first, unsigned last);

#endif
