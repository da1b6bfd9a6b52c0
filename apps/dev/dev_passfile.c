/* Writes a password file for libpq. The postgres image asks for no password within its container,
 * and people's scripts rely on that. In our image, such scripts work because libpq finds the
 * passwords in this file. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "apps/dev/address/dev_address.h"

/* The file is written in place, so that it keeps its owner. */
static int write_lines(const char *path, const struct pfs_dev_address *address,
                       const struct pfs_pg_session *roles)
{
    const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    int err = 0;

    if (fd < 0)
        return pfs_fail_errno(errno, "%s", path);
    for (int i = 0; !err && i < pfs_pg_sql_rows(roles); i++) {
        const char *role = pfs_pg_sql_value(roles, i, 0);
        struct pfs_pg_password password;

        err = dev_address_password(address, role, &password);
        for (const char *const *host = PFS_ARGS("localhost", DEV_HOST); !err && *host; host++)
            if (dprintf(fd, "%s:%u:*:%s:%s\n", *host, (unsigned)address->port,
                        pfs_escaped(role, ':').s, password.s) < 0)
                err = pfs_fail_errno(errno, "%s", path);
    }
    close(fd);
    return err;
}

int dev_passfile_write(const struct pfs_dev_address *address, const struct pfs_pg_started *at)
{
    const struct pfs_dev_server server = dev_server_of(at);
    const char *path = getenv("PAGEFS_DEV_PASSFILE");
    struct pfs_pg_session *s;
    int err;

    if (!path || !*path)
        return 0;
    err = pfs_dev_connect(&server, "template1", &s);
    if (!err)
        err = pfs_pg_sql(s, "select rolname from pg_roles where rolcanlogin", NULL, NULL, 0);
    if (!err)
        err = write_lines(path, address, s);
    pfs_pg_sql_close(&s);
    return err;
}
