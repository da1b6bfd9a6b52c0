#include "objstore/auth/aws_host.h"

#include <stdio.h>
#include <string.h>

/* Source: partitions.json of botocore 1.43. */
const char *pfs_aws_domain(const char *region)
{
    static const struct {
        const char *region, *domain; /* `region` is a prefix of the region's name */
    } others[] = {
        {"cn-", "amazonaws.com.cn"},    {"eusc-", "amazonaws.eu"},
        {"us-iso-", "c2s.ic.gov"},      {"us-isob-", "sc2s.sgov.gov"},
        {"eu-isoe-", "cloud.adc-e.uk"}, {"us-isof-", "csp.hci.ic.gov"},
    };

    for (unsigned i = 0; i < sizeof(others) / sizeof(others[0]); i++)
        if (strncmp(region, others[i].region, strlen(others[i].region)) == 0)
            return others[i].domain;
    return "amazonaws.com";
}

void pfs_aws_s3_host(const char *region, bool dualstack, bool fips, char *out, size_t size)
{
    snprintf(out, size, "s3%s%s.%s.%s", fips ? "-fips" : "", dualstack ? ".dualstack" : "", region,
             pfs_aws_domain(region));
}

static bool skip_prefix(const char **text, const char *prefix)
{
    if (strncmp(*text, prefix, strlen(prefix)) != 0)
        return false;
    *text += strlen(prefix);
    return true;
}

const char *pfs_aws_s3_partition(const char *host)
{
    const char *region = host, *dot;

    if (strcmp(host, "s3.amazonaws.com") == 0)
        return "amazonaws.com";
    if (!skip_prefix(&region, "s3.") && !skip_prefix(&region, "s3-fips."))
        return NULL;
    (void)skip_prefix(&region, "dualstack.");
    dot = strchr(region, '.');
    if (!dot || strcmp(dot + 1, pfs_aws_domain(region)) != 0)
        return NULL;
    /* GovCloud is the only partition without a domain of its own. */
    return skip_prefix(&region, "us-gov-") ? "us-gov.amazonaws.com" : pfs_aws_domain(region);
}
