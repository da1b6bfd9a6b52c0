#include "net/system_ca.h"

#include <stddef.h>
#include <unistd.h>

const char *pfs_system_ca_find(const char *built_in)
{
    static const char *const files[] = {"/etc/ssl/certs/ca-certificates.crt",
                                        "/etc/pki/tls/certs/ca-bundle.crt",
                                        "/etc/ssl/ca-bundle.pem"};

    if (!built_in || access(built_in, F_OK) == 0)
        return NULL;
    for (size_t i = 0; i < sizeof(files) / sizeof(*files); i++)
        if (access(files[i], R_OK) == 0)
            return files[i];
    return NULL;
}
