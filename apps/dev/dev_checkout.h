/* Makes the commands outside `pagefs dev` default to the checked-out database (apps/cli/target.h):
 *
 *     the command is run   the volume is            without a branch, it means
 *     in the repository    not named, or this one   what is checked out
 *     elsewhere            the only mounted one     nothing: it is refused
 *     elsewhere            named                    the default branch, which has the import */
#ifndef PFS_APPS_DEV_DEV_CHECKOUT_H
#define PFS_APPS_DEV_DEV_CHECKOUT_H

#include <stdbool.h>

/* Call this once, before any command runs. */
void dev_checkout_enable(void);
/* Whether this is the volume of the working directory's project. */
bool dev_checkout_has_volume(const char *volume);

#endif
