#include "net/cert_expiry.h"

#include <pthread.h>
#include <string.h>

#include "base/clock.h"
#include "base/json.h"
#include "base/metrics.h"
#include "base/path.h"
#include "net/cert.h"

#define FILES_MAX 16

static const char *const kinds[] = {[PFS_CERT_OWN] = "own", [PFS_CERT_AUTHORITY] = "authority"};

struct entry {
    enum pfs_cert_kind kind;
    uint64_t end_s;
    struct pfs_path file;
};

static pthread_mutex_t mu = PTHREAD_MUTEX_INITIALIZER;
static struct entry entries[FILES_MAX]; /* guarded by mu */
static unsigned n_entries;              /* guarded by mu */

/* The caller holds mu. NULL: the list is full of more urgent ones. */
static struct entry *place_of(const struct entry *new)
{
    struct entry *latest = entries;

    for (struct entry *e = entries; e < entries + n_entries; e++) {
        if (e->kind == new->kind && strcmp(e->file.s, new->file.s) == 0)
            return e;
        if (e->end_s > latest->end_s)
            latest = e;
    }
    if (n_entries < FILES_MAX)
        return &entries[n_entries++];
    return latest->end_s > new->end_s ? latest : NULL;
}

void pfs_cert_expiry_note(enum pfs_cert_kind kind, const char *file, uint64_t end_ns)
{
    const struct entry new = {kind, end_ns / PFS_NS_PER_S, pfs_path("%s", file)};
    struct entry *place;

    pthread_mutex_lock(&mu);
    place = place_of(&new);
    if (place)
        *place = new;
    pthread_mutex_unlock(&mu);
}

void pfs_cert_expiry_note_file(enum pfs_cert_kind kind, const char *file)
{
    X509 *cert = NULL;

    if (pfs_cert_read(file, &cert) == 0)
        pfs_cert_expiry_note(kind, file, pfs_cert_time_ns(X509_get0_notAfter(cert)));
    X509_free(cert);
}

json_t *pfs_cert_expiry_status(void)
{
    json_t *list = json_array();

    pthread_mutex_lock(&mu);
    for (const struct entry *e = entries; e < entries + n_entries; e++)
        json_array_append_new(list, json_pack("{s:s, s:o, s:I}", "kind", kinds[e->kind], "file",
                                              pfs_json_text(e->file.s), "expires_s",
                                              (json_int_t)e->end_s));
    pthread_mutex_unlock(&mu);
    return list;
}

/* A label is UTF-8, and has no line break. */
static struct pfs_path label_of(const char *file)
{
    json_t *plain = pfs_json_escaped(file);
    const struct pfs_path label = pfs_escaped(plain ? json_string_value(plain) : "", '"');

    json_decref(plain);
    return label;
}

void pfs_cert_expiry_print(FILE *f)
{
    static const struct pfs_metric expiry = {
        .name = "certificate_expiry_timestamp_seconds",
        .help = "when a certificate in use expires, by kind (own, authority) and file; in all "
                "programs that have one"};

    pthread_mutex_lock(&mu);
    if (n_entries)
        pfs_metric_head(f, "pagefs_", &expiry);
    for (const struct entry *e = entries; e < entries + n_entries; e++)
        pfs_metric_sample(f, "pagefs_", &expiry, e->end_s, "kind=\"%s\",file=\"%s\"",
                          kinds[e->kind], label_of(e->file.s).s);
    pthread_mutex_unlock(&mu);
}
