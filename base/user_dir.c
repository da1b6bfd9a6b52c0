#include "base/user_dir.h"

#include <libgen.h>
#include <pwd.h>
#include <stdlib.h>
#include <unistd.h>

static bool has_variable(void)
{
    const char *home = getenv("HOME");

    return home && *home;
}

struct pfs_path pfs_user_home(void)
{
    struct passwd entry, *found = NULL;
    char scratch[16384];

    if (has_variable())
        return pfs_path("%s", getenv("HOME"));
    (void)getpwuid_r(geteuid(), &entry, scratch, sizeof(scratch), &found);
    return pfs_path("%s", found ? found->pw_dir : "");
}

static bool can_use(const char *path)
{
    struct pfs_path copy = pfs_path("%s", path);

    return access(access(path, F_OK) == 0 ? path : dirname(copy.s), W_OK) == 0;
}

struct pfs_path pfs_user_place(const char *system_path, const char *below_home)
{
    struct pfs_path home = {""};

    if (geteuid() != 0 && (has_variable() || !can_use(system_path)))
        home = pfs_user_home();
    return *home.s ? pfs_path("%s/%s", home.s, below_home) : pfs_path("%s", system_path);
}
