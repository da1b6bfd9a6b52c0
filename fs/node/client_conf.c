#include "fs/node/client_conf.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/settings.h"
#include "base/start_dir.h"
#include "fs/serve/served_url.h"
#include "net/zones.h"

static int take_line(void *ctx, const char *name, char *value)
{
    struct pfs_client_conf *conf = ctx;
    struct pfs_path *slot = pfs_settings_is_named(name, "cluster")  ? &conf->cluster
                            : pfs_settings_is_named(name, "ca")     ? &conf->ca
                            : pfs_settings_is_named(name, "cert")   ? &conf->cert
                            : pfs_settings_is_named(name, "key")    ? &conf->key
                            : pfs_settings_is_named(name, "secret") ? &conf->secret
                            : pfs_settings_is_named(name, "zone")   ? &conf->zone
                                                                    : NULL;
    int err;

    if (!slot || !value)
        return pfs_fail(PFS_EINVAL,
                        "a line must be cluster, ca, cert, key, secret or zone = VALUE");
    if (!(err = pfs_settings_value(value, &value)))
        *slot = slot == &conf->cluster || slot == &conf->zone ? pfs_path("%s", value)
                                                              : pfs_absolute(value);
    return err;
}

int pfs_client_conf_read(struct pfs_client_conf *out)
{
    const char *given = secure_getenv("PAGEFS_CLIENT_CONF");
    const char *file = given && *given ? given : PFS_CLIENT_CONF;
    int err;

    *out = (struct pfs_client_conf){0};
    if (file != given && access(file, F_OK) != 0 && errno != EIO)
        return 0;
    if ((err = pfs_settings_read(NULL, pfs_absolute(file).s, take_line, out)))
        return err;
    if (*out->cluster.s && !pfs_served_is_url(out->cluster.s))
        return pfs_fail(PFS_EINVAL, "%s: the cluster must be pagefs://HOST:PORT[+...]", file);
    if (!*out->ca.s != !*out->cert.s || !*out->ca.s != !*out->key.s)
        return pfs_fail(PFS_EINVAL, "%s: ca, cert and key go together", file);
    if (*out->zone.s && pfs_zone_check(out->zone.s))
        return pfs_context(PFS_EINVAL, "%s", file);
    return 0;
}

/* A pageserver outside the cluster may have no TLS, or another authority. */
static bool is_of(const struct pfs_client_conf *conf, const char *url)
{
    return *conf->cluster.s &&
           pfs_served_url_same(pfs_path("%s/any", pfs_served_url_hosts(conf->cluster.s).s).s,
                               pfs_path("%s/any", pfs_served_url_hosts(url).s).s);
}

int pfs_client_conf_complete(const char *url, char **ca, char **cert, char **key)
{
    struct pfs_client_conf conf;
    int err;

    if (*ca || *cert || *key)
        return 0;
    if ((err = pfs_client_conf_read(&conf)) || !*conf.ca.s || !is_of(&conf, url))
        return err;
    *ca = strdup(conf.ca.s);
    *cert = strdup(conf.cert.s);
    *key = strdup(conf.key.s);
    return *ca && *cert && *key ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

char *pfs_client_conf_zone(void)
{
    struct pfs_client_conf conf;

    return pfs_client_conf_read(&conf) == 0 && *conf.zone.s ? strdup(conf.zone.s) : NULL;
}
