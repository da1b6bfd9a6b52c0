#include "objstore/cloud/ca_bundle.h"

#include <stdlib.h>

#include "base/start_dir.h"
#include "base/textfile.h"
#include "objstore/auth/auth_aws.h"
#include "objstore/auth/aws_config.h"
#include "objstore/store_variables.h"

#define FILE_MAX_BYTES ((size_t)1 << 20)

static struct pfs_path or_empty(const char *text)
{
    return pfs_path("%s", text ? text : "");
}

static struct pfs_path of_aws(const struct pfs_obj_options *options)
{
    static const char *const variables[] = {"AWS_CA_BUNDLE", NULL};
    struct pfs_path path = {""};
    char *found;

    if (pfs_auth_setting(options, NULL, variables, "ca_bundle", &found) == 0)
        path = or_empty(found);
    free(found);
    return path;
}

/* The name of gcloud's configuration. `text` is an empty buffer to work with. */
static struct pfs_path active_configuration(const char *dir, struct pfs_buf *text)
{
    const char *name = pfs_store_variable("CLOUDSDK_ACTIVE_CONFIG_NAME");

    if (!name && pfs_textfile_read(pfs_path("%s/active_config", dir).s, text) == 0)
        name = pfs_textfile_trim((char *)text->data);
    return pfs_path("%s", name && *name ? name : "default");
}

static struct pfs_path of_gcloud(void)
{
    const char *variable = pfs_store_variable("CLOUDSDK_CORE_CUSTOM_CA_CERTS_FILE");
    const struct pfs_path dir = pfs_gcloud_dir();
    struct pfs_aws_section core = {0};
    struct pfs_path file, path = {""};
    struct pfs_buf text;

    if (variable)
        return pfs_path("%s", variable);
    pfs_buf_init(&text, FILE_MAX_BYTES);
    file = pfs_path("%s/configurations/config_%s", dir.s, active_configuration(dir.s, &text).s);
    text.len = 0;
    if (pfs_textfile_read(file.s, &text) == 0 &&
        pfs_aws_section_parse(file.s, (const char *)text.data, "", "core", &core) == 0)
        path = or_empty(pfs_aws_section_get(&core, "custom_ca_certs_file"));
    pfs_aws_section_release(&core);
    pfs_textfile_wipe(&text);
    return path;
}

struct pfs_path pfs_ca_bundle_find(enum pfs_cloud cloud, const struct pfs_obj_options *options)
{
    struct pfs_path path = {""};

    if (cloud == PFS_CLOUD_S3)
        path = of_aws(options);
    else if (cloud == PFS_CLOUD_GOOGLE)
        path = of_gcloud();
    if (!*path.s)
        path = or_empty(pfs_store_variable("REQUESTS_CA_BUNDLE"));
    if (!*path.s && cloud == PFS_CLOUD_AZURE)
        path = or_empty(pfs_store_variable("CURL_CA_BUNDLE"));
    return pfs_absolute(path.s);
}
