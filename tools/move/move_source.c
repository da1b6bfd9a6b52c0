#include "tools/move/move_source.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/json.h"
#include "consensus/client/safekeeper_reports.h"
#include "fs/client/client.h"
#include "fs/layout/fetch.h"
#include "fs/layout/home.h"
#include "fs/layout/writer.h"
#include "fs/node/client_conf.h"
#include "fs/node/leave_safekeepers.h"
#include "fs/node/tls_files.h"

void move_source_release(struct move_source *s)
{
    pfs_tls_free(s->tls);
    pfs_mount_options_release(&s->files);
}

/* --- the safekeepers -------------------------------------------------------------------------- */

static int read_catalog(const struct move_place *p, struct pfs_catalog *out)
{
    struct pfs_volume_dir *dir;
    int err;

    if (p->store)
        return pfs_fetch_catalog(p->store, NULL, &p->root, out);
    err = pfs_volume_dir_open(p->name.s, PFS_VOLUME_PEEK, 0, &dir);
    if (err)
        return err;
    err = pfs_volume_dir_catalog(dir, out);
    pfs_volume_dir_close(dir);
    return err;
}

/* Use the certificate of the environment, of the volume's mount, or of this machine's cluster. It
 * is kept, because a served mount's directory is gone after the unmount. */
static int load_certificate(struct move_source *s, const json_t *own_status)
{
    struct pfs_mount_options *kept = &s->files;
    struct pfs_client_conf conf = {0};
    struct pfs_tls_files files;
    int err;

    if (s->tls)
        return 0;
    pfs_mount_options_release(kept);
    pfs_mount_options_init(kept);
    err = pfs_mount_options_add(kept, pfs_json_string(own_status, "options"), true);
    if (!err && !kept->ca && s->place->registry)
        err = pfs_client_conf_read(&conf);
    if (!err && *conf.cluster.s && !getenv("PAGEFS_CA"))
        err = pfs_client_conf_complete(conf.cluster.s, &kept->ca, &kept->cert, &kept->key);
    if (err)
        return err;
    err = pfs_tls_files_find(getenv("PAGEFS_CA") ? NULL : kept, s->place->local.s, &files);
    if (!err) /* without a certificate, it is up to the safekeepers to refuse */
        err = pfs_tls_files_load(&files, &(struct pfs_members){0}, &s->tls);
    pfs_tls_files_release(&files);
    return err;
}

static struct pfs_path host_of(const char *address)
{
    const char *colon = strrchr(address, ':');

    return pfs_path("%.*s", colon ? (int)(colon - address) : PATH_MAX, address);
}

static bool is_led_by(const json_t *status, uint64_t branch, uint64_t term)
{
    const json_t *led = json_object_get(json_object_get(status, "replication"), "branches");

    for (size_t i = 0; i < json_array_size(led); i++)
        if (pfs_json_uint(json_array_get(led, i), "branch") == branch &&
            pfs_json_uint(json_array_get(led, i), "term") >= term)
            return true;
    return false;
}

/* A writer that can commit is connected to one of any majority. Branch 0 is led by the volume's
 * owner, which the caller has checked. */
static int check_branch_writers(const struct move_source *s, const struct pfs_catalog *c,
                                const json_t *own_status)
{
    struct pfs_members members = s->safekeepers;
    struct pfs_reports reports;
    uint8_t journals[16];
    int err = pfs_uuid_parse(s->place->uuid, journals);

    pfs_uuid_of_journals(journals, c->incarnation, journals);
    if (err || (err = pfs_reports_ask_majority(&members, s->tls, NULL, journals, &reports)))
        return pfs_context(err, "the safekeepers of %s", s->place->name.s);
    for (unsigned i = 0; i < reports.n; i++) {
        const json_t *all =
            json_object_get(pfs_report_volume(&reports.at[i], journals), "branches");

        for (size_t k = 0; k < json_array_size(all) && !err; k++) {
            const json_t *branch = json_array_get(all, k);
            const uint64_t id = pfs_json_uint(branch, "branch");

            if (id != 0 && pfs_json_bool(branch, "connected") &&
                !is_led_by(own_status, id, pfs_json_uint(branch, "term")))
                err = pfs_fail(PFS_EBUSY, "a mount on %s writes to the volume",
                               host_of(pfs_json_string(branch, "writer")).s);
        }
    }
    pfs_reports_release(&reports);
    return err;
}

/* --- the volume's owner ----------------------------------------------------------------------- */

static int check_no_reader(const struct move_place *p)
{
    struct pfs_io *io;
    int lock_fd;
    const int err = pfs_volume_dir_lock(p->name.s, &io, &lock_fd);

    if (err == PFS_EBUSY)
        return pfs_fail(err, "a read-only mount or a command is reading %s", p->name.s);
    if (!err) {
        close(lock_fd);
        io->ops->destroy(io);
    }
    return err;
}

static int check_dir_holder(const struct move_place *p, const json_t *own_status)
{
    char holder[512];
    bool is_held;
    const int err = pfs_client_mounted(p->name.s, holder, sizeof(holder), &is_held);

    if (!err && !is_held)
        return check_no_reader(p);
    if (err || (own_status && !json_object_get(own_status, "pageservers")))
        return err;
    return pfs_fail(PFS_EBUSY, "%s is in use (%s)", p->name.s, holder);
}

/* Whether this machine's directory was the volume's last writer, and has crashed or was offline. */
static bool was_left_here(const struct move_place *p)
{
    struct pfs_home home;
    char holder[512];
    bool is_held = true, was_left;

    if (pfs_home_find(p->local.s, &home))
        return false;
    was_left = p->root.writer_id ? p->root.writer_id == home.writer_id
                                 : !home.settled && home.generation == p->root.generation;
    pfs_home_release(&home);
    return was_left && !pfs_client_mounted(p->local.s, holder, sizeof(holder), &is_held) &&
           !is_held;
}

/* That directory may have writes that the store lacks. Uploading them also frees the root. */
static int upload_rest(struct move_place *p)
{
    int err = pfs_client_ask_new(p->local.s, json_pack("{s:s}", "op", "sync"), NULL);

    if (!err)
        err = move_place_read(p);
    return err || !p->root.writer_id ? err : pfs_fail(PFS_EBUSY, "%s is in use", p->name.s);
}

static int check_root_writer(const struct move_source *s, const json_t *own_status)
{
    const struct move_place *p = s->place;
    char writer[512];

    if (json_object_get(own_status, "home"))
        return 0;
    if (was_left_here(p))
        return s->safekeepers.n > 0 ? 0 : upload_rest(s->place);
    if (!p->root.writer_id)
        return 0;
    if (s->safekeepers.n > 0 && *pfs_writer_address(&p->root).s)
        return 0;
    pfs_writer_say(&p->root, writer, sizeof(writer));
    return pfs_fail(PFS_EBUSY,
                    "%s is in use by %s (if that machine is lost, first run `pagefs takeover`)",
                    p->name.s, writer);
}

int move_source_check_free(struct move_source *s, const json_t *own_status)
{
    struct pfs_catalog c;
    int err = move_place_read(s->place);

    if (err || (err = pfs_move_mark_check(&s->place->mark, s->place->name.s)) ||
        (err = read_catalog(s->place, &c)))
        return err;
    s->safekeepers = c.safekeepers;
    err =
        s->place->store ? check_root_writer(s, own_status) : check_dir_holder(s->place, own_status);
    if (!err && s->safekeepers.n > 0 && !(err = load_certificate(s, own_status)))
        err = check_branch_writers(s, &c, own_status);
    pfs_catalog_release(&c);
    return err;
}

/* --- freezing --------------------------------------------------------------------------------- */

/* A store gets its mark with the same root that leaves the safekeepers. Otherwise its pageserver
 * would give it new journals at once. */
int move_source_freeze(struct move_source *s, const char *destination)
{
    struct pfs_move_mark leaving = pfs_move_mark_make(PFS_MOVE_LEAVING, destination);
    struct move_place *p = s->place;
    int err = 0;

    leaving.stamp = pfs_random_id() >> 1;
    if (p->store && s->safekeepers.n > 0) {
        const struct pfs_recover how = {
            .tls = s->tls, .takeover = true, .store_options = p->options, .mark = &leaving};

        return pfs_leave_safekeepers_in_store(p->store, how);
    }
    if (s->safekeepers.n > 0) {
        const struct pfs_mount_options *kept = &s->files;
        struct pfs_mount_options opt;

        pfs_mount_options_init(&opt);
        opt.volume = p->name.s; /* all borrowed */
        opt.ca = kept->ca;
        opt.cert = kept->cert;
        opt.key = kept->key;
        err = pfs_leave_safekeepers_in_dir(&opt);
    }
    return err ? err : move_place_set_mark(p, &leaving);
}
