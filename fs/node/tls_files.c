#include "fs/node/tls_files.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/io.h"
#include "base/log.h"
#include "base/path.h"
#include "base/replace_file.h"
#include "base/settings.h"
#include "base/start_dir.h"
#include "net/address.h"

#define NAME "tls"

/* Store the file's absolute path: the next mount may have another working directory. */
static int take(char **slot, const char *path)
{
    char *full = strdup(pfs_absolute(path).s);

    if (!full)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    free(*slot);
    *slot = full;
    return 0;
}

static int take_three(struct pfs_tls_files *to, const char *ca, const char *cert, const char *key)
{
    int err = take(&to->ca, ca);

    if (!err)
        err = take(&to->cert, cert);
    return err ? err : take(&to->key, key);
}

int pfs_tls_files_from_environment(struct pfs_tls_files *out)
{
    const char *ca = getenv("PAGEFS_CA"), *cert = getenv("PAGEFS_CERT"),
               *key = getenv("PAGEFS_KEY");

    *out = (struct pfs_tls_files){.given = true};
    if (!cert && !key && (!ca || getenv("PAGEFS_URL"))) /* then that CA is a gateway's */
        return 0;
    if (!ca || !cert || !key)
        return pfs_fail(PFS_EINVAL, "PAGEFS_CA, PAGEFS_CERT and PAGEFS_KEY go together: all three "
                                    "are needed for TLS");
    return take_three(out, ca, cert, key);
}

static int take_line(void *files, const char *name, char *value)
{
    struct pfs_tls_files *out = files;
    char **slot = pfs_settings_is_named(name, "ca")     ? &out->ca
                  : pfs_settings_is_named(name, "cert") ? &out->cert
                  : pfs_settings_is_named(name, "key")  ? &out->key
                                                        : NULL;
    int err = 0;

    if (!value)
        out->insecure |= pfs_settings_is_named(name, "insecure");
    if (!value || !slot)
        return 0;
    /* Paths are recorded without quotes, and what looks like a comment may be a part of one. */
    if (access(value, F_OK) != 0)
        err = pfs_settings_value(value, &value);
    return err ? err : take(slot, value);
}

static int remembered(const char *dir, struct pfs_tls_files *out)
{
    const int err = pfs_settings_read(dir, NAME, take_line, out);

    if (err)
        return err == PFS_ENOENT ? 0 : err;
    if ((out->ca || out->cert || out->key) && !(out->ca && out->cert && out->key))
        return pfs_fail(PFS_EINVAL, "%s/" NAME " doesn't name all of ca, cert and key", dir);
    return 0;
}

int pfs_tls_files_find(const struct pfs_mount_options *opt, const char *dir,
                       struct pfs_tls_files *out)
{
    int err;

    *out = (struct pfs_tls_files){.given = true};
    if (opt && opt->ca)
        return take_three(out, opt->ca, opt->cert, opt->key);
    if (opt && opt->insecure) {
        out->insecure = true;
        return 0;
    }
    err = pfs_tls_files_from_environment(out);
    if (err || out->ca)
        return err;
    out->given = false;
    return dir ? remembered(dir, out) : 0;
}

void pfs_tls_files_release(struct pfs_tls_files *files)
{
    free(files->ca);
    free(files->cert);
    free(files->key);
    *files = (struct pfs_tls_files){0};
}

int pfs_tls_files_load(const struct pfs_tls_files *files, const struct pfs_members *members,
                       struct pfs_tls **out)
{
    *out = NULL;
    if (files->ca)
        return pfs_tls_load(files->ca, files->cert, files->key, out);
    for (unsigned i = 0; i < members->n && !files->insecure; i++) {
        char host[PFS_HOST_MAX], port[8];
        const int err = pfs_address_split(members->at[i].address, host, port);

        if (err)
            return pfs_context(err, "option safekeepers (addresses are separated by '+')");
        if (!pfs_address_is_loopback(members->at[i].address))
            return pfs_fail(PFS_EACCES,
                            "safekeeper %s is not on this machine, and without TLS anybody could "
                            "read and change what is sent; give the files with -o ca=, cert= and "
                            "key= (`pagefs cert` makes them), or accept this with -o insecure",
                            members->at[i].address);
    }
    return 0;
}

void pfs_tls_files_save(const struct pfs_tls_files *files, const char *dir)
{
    struct pfs_io *io;
    char *text = NULL;
    int len, err;

    if (!files->given || (!files->ca && !files->insecure))
        return;
    len = files->ca
              ? asprintf(&text, "ca=%s\ncert=%s\nkey=%s\n", files->ca, files->cert, files->key)
              : asprintf(&text, "insecure\n");
    err = len < 0 ? pfs_fail(PFS_ENOMEM, "out of memory") : pfs_io_posix_create(dir, &io);
    if (!err) {
        err = pfs_io_replace_file(io, ".", NAME, text, (size_t)len);
        io->ops->destroy(io);
    }
    if (len >= 0)
        free(text);
    if (err)
        pfs_log_warn("mount",
                     "%s/" NAME
                     " can't be written, so the next mount needs the TLS options again: %s",
                     dir, pfs_err_message());
}
