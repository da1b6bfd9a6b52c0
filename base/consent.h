/* Consent by name: how a command deals with harm that it foresees.
 *
 * An *obstacle* is a reason why a command would lose data or give a wrong result. Each kind has a
 * short name. The command looks for obstacles before it changes anything, and refuses unless the
 * user has named each of them with --ignore. Consent to one kind never covers another.
 *
 *     struct pfs_consent consent = {.names = "slots,unlogged"};
 *     const struct pfs_option options[] = {CMD_IGNORE(&consent), {0}};
 *     ...
 *     if (n_slots > 0)
 *         pfs_consent_report(&consent, "slots", "%u replication slots would be lost", n_slots);
 *     err = pfs_consent_check(&consent);
 *
 * Threads: one for each struct. */
#ifndef PFS_BASE_CONSENT_H
#define PFS_BASE_CONSENT_H

#include <stdbool.h>

#include "base/err.h"

#define PFS_CONSENT_LIST_MAX 256

/* Each field is a list of obstacles' names, separated by commas. */
struct pfs_consent {
    const char *names;                  /* all that the command can report */
    char given[PFS_CONSENT_LIST_MAX];   /* those that the user accepts */
    char missing[PFS_CONSENT_LIST_MAX]; /* those that were reported, and aren't accepted */
};

/* Accept the obstacles in `list`, which is the value of --ignore and may be NULL. `consent` is a
 * struct pfs_consent. Errors: PFS_EINVAL a name isn't one of consent->names. */
int pfs_consent_give(void *consent, const char *list) PFS_MUST_USE;

/* Whether the user accepts this obstacle. A NULL consent accepts nothing. */
bool pfs_consent_has(const struct pfs_consent *consent, const char *name);

/* Show an obstacle to the user as a notice, and record it for pfs_consent_check(). The text says
 * what would be lost, and how to avoid that. */
void pfs_consent_report(struct pfs_consent *consent, const char *name, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

/* Check that the user accepts every obstacle that was reported. Errors: PFS_EPERM, with the option
 * that would accept them. */
int pfs_consent_check(const struct pfs_consent *consent) PFS_MUST_USE;

/* Report and check a single obstacle. If the user doesn't accept it, its text is part of the error
 * message, so this also works in a daemon that answers a request. `consent` may be NULL for a
 * caller that has no --ignore, and the message then doesn't offer the option.
 * Errors: PFS_EPERM. */
int pfs_consent_require(const struct pfs_consent *consent, const char *name, const char *fmt, ...)
    __attribute__((format(printf, 3, 4))) PFS_MUST_USE;

#endif
