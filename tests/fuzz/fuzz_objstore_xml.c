/* Any bytes as an S3 store's answer, and as one of Amazon's files. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "objstore/auth/aws_config.h"
#include "objstore/cloud/s3_versions.h"
#include "objstore/cloud/xml.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int check_element(void *ctx, const char *path, const char *text)
{
    unsigned *n = ctx;

    assert(*path && strlen(path) < 512 && strlen(text) < 8192);
    ++*n;
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = malloc(size + 1);
    struct pfs_aws_section section;
    struct pfs_s3_version last;
    unsigned n = 0;
    bool more;
    int err;

    if (!text)
        abort();
    err = pfs_xml_parse(data, size, check_element, &n);
    assert(err == 0 || err == PFS_EIO);
    assert(err || n > 0);
    err = pfs_s3_versions_parse(data, size, NULL, NULL, &more, &last);
    assert(err == PFS_EIO || (err == 0 && (!more || *last.name)));
    memcpy(text, data, size);
    text[size] = '\0';
    if (pfs_aws_section_parse("text", text, "profile", "two", &section) == 0)
        (void)pfs_aws_section_get(&section, "region");
    pfs_aws_section_release(&section);
    free(text);
    return 0;
}
