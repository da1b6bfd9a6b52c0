/* A page history with snapshots and copies of its disk, from which it is repaired. Failures are
 * cmocka's. */
#ifndef PFS_TESTS_LIB_REPAIR_WORLD_H
#define PFS_TESTS_LIB_REPAIR_WORLD_H

#include "tests/lib/page_history.h"

#define COPIES_MAX 8
#define STATES_MAX 8

struct world {
    struct past *p;
    struct pfs_io *copies[COPIES_MAX + 1]; /* newest first */
    struct contents states[STATES_MAX];    /* the first has a snapshot, if there is one */
    unsigned n_states;
    pfs_lsn pin, second_pin, horizon;
    unsigned n_put, n_new; /* layers that a repair has stored; those that were new */
    char why[1024];
};

/* Free it. All pages are overwritten first, so that the tree can be checked. */
void world_end(struct world *w);
/* Close and open the store and the tree. */
void world_close_volume(struct world *w);
void world_open_volume(struct world *w);

/* Set what merges keep; put the first snapshot at an LSN, or remove it with 0. */
void world_keep(struct world *w, pfs_lsn horizon);
void world_set_snapshot(struct world *w, pfs_lsn lsn);
/* Add the present contents to `states`. */
void world_note_state(struct world *w);

/* Change a few bytes of a page, or of each, and write all of it. */
void world_update(struct world *w, unsigned file, unsigned block);
void world_update_all(struct world *w);
/* Make a layer; remove the file of a run's first one. */
void world_flush(struct world *w);
void world_remove_layer(struct world *w, unsigned run);

/* Add a copy. A trimmed one has only the journal behind its layers, as a backup does. */
void world_back_up(struct world *w);
void world_back_up_trimmed(struct world *w);
void world_trim_journal(struct pfs_io *copy);

/* Repair it from all copies. */
void world_repair(struct world *w);
/* A bit for each page that is unreadable in any state that is kept. None may be wrong. */
uint64_t world_unreadable(struct world *w);

#endif
