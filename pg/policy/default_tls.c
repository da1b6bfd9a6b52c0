#include "pg/policy/default_tls.h"

#include <stdlib.h>

#include "fs/postgres/markers.h"
#include "net/cert_make.h"
#include "pg/cluster/owner.h"

int pfs_pg_default_tls(const struct pfs_pg_cluster *c, struct pfs_pg_settings *settings)
{
    struct pfs_cert_pem pem;
    char library[64];
    int err;

    if (atoi(c->version) < 12) /* it lacks ssl_library */
        return 0;
    err = pfs_pg_cluster_ask(c, library, sizeof(library), "postgres", "-D", c->data, "-c",
                             "config_file=/dev/null", "-C", "ssl_library", NULL);
    if (err || !*library)
        return err;
    err = pfs_cert_make_self_signed(&pem);
    if (err)
        return err;
    err = pfs_pg_replace_as_owner(c, PFS_PG_TLS_FILE, pfs_path("%s%s", pem.cert, pem.key).s);
    pfs_cert_pem_release(&pem);
    if (err)
        return err;
    return pfs_pg_settings_add_list(
        settings,
        PFS_ARGS("ssl=on", ("ssl_cert_file=" PFS_PG_TLS_FILE), ("ssl_key_file=" PFS_PG_TLS_FILE),
                 "ssl_ca_file=", "ssl_crl_file=", "ssl_dh_params_file="));
}
