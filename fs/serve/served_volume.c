#include "fs/serve/served_volume.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/buf.h"
#include "base/cancel.h"
#include "base/clock.h"
#include "base/io.h"
#include "base/log.h"
#include "base/problems.h"
#include "base/replace_file.h"
#include "base/uuid.h"
#include "base/workers.h"
#include "consensus/message.h"
#include "fs/serve/served_layers.h"
#include "fs/serve/space_calls.h"
#include "fs/volume/catalog/catalog_change.h"
#include "fs/volume/scratch_dir.h"
#include "fs/volume/volume_dir.h"
#include "net/tls.h"

#define WATCH_MS     10000 /* the owner shows that it lives after so long without news */
#define POLL_NS      (2 * PFS_NS_PER_S) /* between attempts to reach an owner */
#define AGAIN_NS     (PFS_NS_PER_S / 4) /* pause before looking for the owner again */
#define CHECK_NS     (2 * PFS_NS_PER_S) /* shortest time between two calls of `on_change` */
#define FIRST_MS     10000     /* how long to wait for a pageserver that is just starting */
#define URL_FILE     "url"     /* in the directory: where it was fetched from */
#define DELETED_FILE "deleted" /* in the directory: the pageservers have the volume no more */

struct pfs_served_volume {
    struct pfs_served served;
    struct pfs_pageservers *ps;
    struct pfs_tls *tls;
    char *dir;
    struct pfs_problems *problems;

    struct pfs_workers *workers;
    struct pfs_task follower; /* updates the catalog */
    struct pfs_volume *volume;
    atomic_bool unfollowed; /* cancels that task */
    bool has_owner;         /* only for the task: its last call was answered */
    bool is_deleted;        /* only for the task: DELETED_FILE was made */

    pthread_mutex_t on_change_mu;    /* held while the callback runs */
    pfs_served_change_fn *on_change; /* guarded by on_change_mu, like all below */
    void *on_change_ctx;
    struct pfs_point shown; /* as the callback last set it */
    /* The catalog's generation before the last callback; 0: another callback is due. */
    uint64_t checked_generation;
    uint64_t next_check_ns; /* monotonic: not earlier */
};

/* --- the directory ---------------------------------------------------------------------------- */

/* The volume file is written last, because a directory that has one counts as a complete volume. */
static int write_files(struct pfs_io *io, const char *url, struct pfs_answer *answer)
{
    struct pfs_version volume, refs;
    int err = pfs_answer_next(answer, &volume);

    if (!err)
        err = pfs_answer_next(answer, &refs);
    if (err)
        return pfs_fail(PFS_ECORRUPT, "the pageserver's answer makes no sense");
    err = io->ops->mkdir(io, "branches");
    if (!err)
        err = pfs_catalog_write_text(io, refs.data, refs.len);
    if (!err)
        err = pfs_io_replace_file(io, ".", URL_FILE, url, strlen(url));
    return err ? err : pfs_io_replace_file(io, ".", "volume", volume.data, volume.len);
}

static int fetch_files(struct pfs_served_volume *v, const char *url, const char *base)
{
    const struct pfs_call call = {.kind = PFS_CALL_VOLUME};
    struct pfs_caller *caller = pfs_pageservers_caller(v->ps);
    struct pfs_reply reply;
    struct pfs_io *io;
    int err = caller->call(caller, 0, &call, &reply);

    if (err)
        return err;
    err = pfs_scratch_dir_make(base, &v->dir);
    if (!err)
        err = pfs_io_posix_create_nofollow(v->dir, &io);
    if (!err) {
        err = write_files(io, url, &reply.answer);
        io->ops->destroy(io);
    }
    pfs_buf_release(&reply.bytes);
    return err;
}

bool pfs_served_dir_url(const char *dir, char *url, size_t size)
{
    const int fd = pfs_beneath_open_in(dir, URL_FILE, O_RDONLY);
    ssize_t len = 0;

    if (fd >= 0) {
        len = read(fd, url, size - 1);
        close(fd);
    }
    url[len > 0 ? len : 0] = '\0';
    return len > 0;
}

bool pfs_served_dir_is_deleted(const char *dir)
{
    return pfs_exists(dir, DELETED_FILE);
}

/* --- opening ---------------------------------------------------------------------------------- */

/* dir: NULL, or where the volume was fetched to. */
static int connect_to(struct pfs_served_volume *v, const struct pfs_served_volume_config *served,
                      const char *dir)
{
    struct pfs_pageservers_config config = {.tls = v->tls,
                                            .or_all = served->or_all,
                                            .wait_ms = served->wait_ms ? served->wait_ms : FIRST_MS,
                                            .pool = served->pool,
                                            .zone = served->zone,
                                            .were_reached = dir != NULL,
                                            .problems = served->problems};
    struct pfs_volume_dir *fetched;
    struct pfs_served_url url;
    int err = pfs_served_url_parse(served->url, &url);

    if (err)
        return err;
    config.addresses = url.addresses.s;
    config.name = *url.name.s ? url.name.s : NULL;
    memcpy(config.uuid, url.uuid, 16);
    if (dir && config.name) {
        if ((err = pfs_volume_dir_open(dir, PFS_VOLUME_PEEK, 0, &fetched)))
            return err;
        memcpy(config.uuid, pfs_volume_dir_info(fetched)->uuid, 16);
        pfs_volume_dir_close(fetched);
    }
    return pfs_pageservers_open(&config, &v->ps);
}

static int create(const struct pfs_served_volume_config *config, const char *dir,
                  struct pfs_served_volume **out)
{
    struct pfs_served_volume *v = calloc(1, sizeof(*v));
    int err = 0;

    if (!v)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    v->workers = config->workers;
    v->problems = config->problems;
    pthread_mutex_init(&v->on_change_mu, NULL);
    if (config->ca_file)
        err = pfs_tls_load(config->ca_file, config->cert_file, config->key_file, &v->tls);
    if (!err)
        err = connect_to(v, config, dir);
    if (err)
        pfs_served_volume_close(v);
    else
        *out = v;
    return err;
}

int pfs_served_volume_connect(const struct pfs_served_volume_config *config,
                              struct pfs_served_volume **out)
{
    return create(config, NULL, out);
}

int pfs_served_volume_fetch(const struct pfs_served_volume_config *config, const char *base,
                            char **dir_out)
{
    struct pfs_served_volume *v;
    int err = pfs_served_volume_connect(config, &v);

    if (err)
        return err;
    err = fetch_files(v, config->url, base);
    if (!err) {
        *dir_out = v->dir;
        v->dir = NULL;
    }
    pfs_served_volume_close(v);
    return err;
}

int pfs_served_volume_open(const struct pfs_served_volume_config *config, const char *dir,
                           struct pfs_served_volume **out)
{
    struct pfs_served_volume *v;
    int err = create(config, dir, &v);

    if (err)
        return err;
    v->dir = strdup(dir);
    v->is_deleted = pfs_served_dir_is_deleted(dir); /* as noted before a restart */
    err = v->dir ? pfs_served_init(&v->served, pfs_pageservers_caller(v->ps))
                 : pfs_fail(PFS_ENOMEM, "out of memory");
    if (!err)
        err = pfs_space_client_create(v->served.caller, config->workers, &v->served.base.space);
    if (err)
        pfs_served_volume_close(v);
    else
        *out = v;
    return err;
}

void pfs_served_volume_set_page_size(struct pfs_served_volume *v, uint32_t page_size)
{
    if ((uint64_t)PFS_EXTENT_PAGES * page_size <= PFS_MESSAGE_DATA_MAX / 2)
        v->served.source.most = PFS_EXTENT_PAGES;
}

int pfs_served_volume_use_disk(struct pfs_served_volume *v,
                               const struct pfs_disk_pages_config *config)
{
    struct pfs_disk_pages_config own = *config;

    memcpy(own.uuid, pfs_pageservers_uuid(v->ps), sizeof(own.uuid));
    return pfs_served_use_disk(&v->served, &own);
}

struct pfs_disk_pages *pfs_served_volume_disk(struct pfs_served_volume *v)
{
    return v ? v->served.source.disk : NULL;
}

struct pfs_layers_server *pfs_served_volume_server(struct pfs_served_volume *v)
{
    return v ? &v->served.base : NULL;
}

int pfs_served_volume_keep(struct pfs_served_volume *v, uint32_t branch, pfs_lsn lsn)
{
    struct pfs_layers_state state;
    const int err = v->served.base.state(&v->served.base, branch, lsn, false, &state);

    if (!err)
        pfs_layers_put(state.layers);
    return err;
}

/* --- changes ---------------------------------------------------------------------------------- */

int pfs_served_volume_reach(struct pfs_served_volume *v, uint32_t branch, pfs_lsn lsn)
{
    const struct pfs_call call = {.kind = PFS_CALL_REACH, .lsn = lsn};
    struct pfs_caller *caller = pfs_pageservers_caller(v->ps);
    struct pfs_reply reply;
    int err = caller->call(caller, branch, &call, &reply);

    if (!err)
        pfs_buf_release(&reply.bytes);
    return err;
}

typedef int take_fn(void *ctx, const struct pfs_version *catalog);

/* Read the answer to a REQUEST, and release it. If it has a catalog, `take` gets its text. */
static int read_reply(struct pfs_reply *reply, char **answer, take_fn *take, void *ctx)
{
    struct pfs_version said, catalog;
    int err = 0;

    if (pfs_answer_next(&reply->answer, &said))
        err = pfs_answer_fail_mismatch();
    else if (pfs_answer_next(&reply->answer, &catalog) == 0)
        err = take(ctx, &catalog);
    if (!err && answer) {
        *answer = pfs_text_of(said.data, said.len);
        err = *answer ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
    }
    pfs_buf_release(&reply->bytes);
    return err;
}

/* Make a request, for which the catalog here has this generation. how: PFS_REQUEST_… */
static int request(struct pfs_served_volume *v, uint64_t generation, unsigned how, const char *text,
                   char **answer, take_fn *take, void *ctx)
{
    const struct pfs_call call = {.kind = PFS_CALL_REQUEST,
                                  .count = how | PFS_REQUEST_CHANGES,
                                  .lsn = generation,
                                  .text = text,
                                  .text_len = text ? strlen(text) : 0};
    struct pfs_caller *caller = pfs_pageservers_caller(v->ps);
    struct pfs_reply reply;
    const int err = caller->call(caller, 0, &call, &reply);

    return err ? err : read_reply(&reply, answer, take, ctx);
}

static int give_to_volume(void *vol, const struct pfs_version *text)
{
    return pfs_volume_take_catalog(vol, text->data, text->len);
}

int pfs_served_volume_request(struct pfs_served_volume *v, struct pfs_volume *vol, const char *text,
                              char **answer)
{
    return request(v, vol ? pfs_volume_generation(vol) : UINT64_MAX, 0, text, answer,
                   give_to_volume, vol);
}

int pfs_served_volume_refresh(struct pfs_served_volume *v, struct pfs_volume *vol)
{
    return v ? pfs_served_volume_request(v, vol, NULL, NULL) : 0;
}

int pfs_served_volume_confirm(struct pfs_served_volume *v, struct pfs_volume *vol)
{
    return request(v, pfs_volume_generation(vol), PFS_REQUEST_CONFIRMED, NULL, NULL, give_to_volume,
                   vol);
}

static int give_to_catalog(void *catalog, const struct pfs_version *text)
{
    return pfs_catalog_take(catalog, text->data, text->len);
}

int pfs_served_volume_ask(struct pfs_served_volume *v, struct pfs_catalog *catalog,
                          const char *text, char **answer)
{
    return request(v, catalog->generation, 0, text, answer, give_to_catalog, catalog);
}

void pfs_served_volume_journals(const struct pfs_served_volume *v,
                                const struct pfs_catalog *catalog, uint8_t out[16])
{
    pfs_uuid_of_journals(pfs_pageservers_uuid(v->ps), catalog->incarnation, out);
}

bool pfs_served_volume_is_all(const struct pfs_served_volume *v)
{
    static const uint8_t none[16];

    return memcmp(pfs_pageservers_uuid(v->ps), none, 16) == 0;
}

bool pfs_served_volume_is_one_of_many(const struct pfs_served_volume *v)
{
    return pfs_pageservers_have_many(v->ps);
}

/* --- in the background ------------------------------------------------------------------------ */

/* Wait until the catalog has changed, the watched branch has grown, or `on_change` is due. */
static int await_news(struct pfs_served_volume *v)
{
    struct pfs_call call = {.kind = PFS_CALL_REQUEST,
                            .count = PFS_REQUEST_WATCH | PFS_REQUEST_CHANGES | PFS_REQUEST_READERS,
                            .lsn = pfs_volume_generation(v->volume),
                            .from.a = WATCH_MS};
    const uint64_t now_ns = pfs_mono_ns();
    struct pfs_reply reply;
    uint32_t branch = 0;
    int err;

    pthread_mutex_lock(&v->on_change_mu);
    if (v->on_change && now_ns < v->next_check_ns) {
        call.from.a = (v->next_check_ns - now_ns) / 1000000 + 1;
    } else if (v->on_change) {
        branch = v->shown.branch;
        call.lsn_from = v->shown.lsn;
        call.from.a = v->checked_generation == call.lsn ? WATCH_MS : 0;
        /* Call `on_change` even if no change is reported: a writer may have died before it
         * announced a commit. */
        v->checked_generation = 0;
    }
    pthread_mutex_unlock(&v->on_change_mu);
    err = pfs_pageservers_watch(v->ps, branch, &call, &reply);
    return err ? err : read_reply(&reply, NULL, give_to_volume, v->volume);
}

static void notify_if_due(struct pfs_served_volume *v, bool has_polled)
{
    const uint64_t generation = pfs_volume_generation(v->volume);

    pthread_mutex_lock(&v->on_change_mu);
    if (has_polled)
        v->checked_generation = 0;
    if (v->on_change && v->checked_generation != generation && pfs_mono_ns() >= v->next_check_ns) {
        v->checked_generation = generation;
        v->next_check_ns = pfs_mono_ns() + CHECK_NS;
        v->on_change(v->on_change_ctx, &v->shown);
    }
    pthread_mutex_unlock(&v->on_change_mu);
}

/* Tell people and commands that the volume was deleted, or is back. */
static void note_deleted(struct pfs_served_volume *v, bool is_deleted)
{
    if (is_deleted == v->is_deleted)
        return;
    v->is_deleted = is_deleted;
    if (is_deleted) {
        pfs_log_error("mount", "the volume is gone: %s", pfs_err_message());
        pfs_problem_set(v->problems, PFS_PROBLEM_PAGESERVER, v, 0, "%s", pfs_err_message());
        pfs_close_quietly(pfs_beneath_open_in(v->dir, DELETED_FILE, O_WRONLY | O_CREAT));
    } else {
        pfs_problem_clear(v->problems, PFS_PROBLEM_PAGESERVER, v);
        (void)unlink(pfs_path("%s/" DELETED_FILE, v->dir).s);
    }
}

static int poll_owner(struct pfs_served_volume *v)
{
    return request(v, pfs_volume_generation(v->volume), PFS_REQUEST_READERS, NULL, NULL,
                   give_to_volume, v->volume);
}

/* An ordinary call finds the owner, whoever that is by now. From then on the owner is watched. */
static uint64_t follow(void *arg)
{
    struct pfs_served_volume *v = arg;
    const bool polls = !v->has_owner;
    int err;

    pfs_cancel_by(&v->unfollowed);
    err = polls ? poll_owner(v) : await_news(v);
    v->has_owner = !err;
    if (!err || (polls && err == PFS_ENOENT))
        note_deleted(v, err);
    else if (polls && err != PFS_ECANCELED)
        pfs_log_warn("mount", "can't get changes to branches and snapshots from the pageserver: %s",
                     pfs_err_message());
    pfs_tls_refresh(v->tls);
    if (err && !polls)
        return pfs_mono_ns() + AGAIN_NS;
    notify_if_due(v, polls);
    pfs_pageservers_find_nearby(v->ps);
    return err ? pfs_mono_ns() + POLL_NS : 0;
}

void pfs_served_volume_watch(struct pfs_served_volume *v, pfs_served_change_fn *on_change,
                             void *ctx)
{
    pthread_mutex_lock(&v->on_change_mu);
    v->on_change = on_change;
    v->on_change_ctx = ctx;
    pthread_mutex_unlock(&v->on_change_mu);
    pfs_pageservers_interrupt(v->ps);
}

int pfs_served_volume_follow(struct pfs_served_volume *v, struct pfs_volume *vol)
{
    const struct pfs_task_config config = {v->workers, PFS_LANE_VOLUME, follow, v, 0};
    const int err = pfs_state_lease_start(&v->served.lease, vol, v->workers);

    v->volume = vol;
    v->unfollowed = false;
    return err ? err : pfs_task_start(&v->follower, &config, 0);
}

void pfs_served_volume_unfollow(struct pfs_served_volume *v)
{
    if (!v || !v->volume)
        return;
    v->unfollowed = true;
    pfs_pageservers_interrupt(v->ps);
    pfs_task_stop(&v->follower);
    pfs_state_lease_stop(&v->served.lease);
}

void pfs_served_volume_probe(struct pfs_served_volume *v)
{
    pfs_pageservers_probe(v->ps);
}

json_t *pfs_served_volume_status(struct pfs_served_volume *v)
{
    return pfs_pageservers_status(v->ps);
}

/* --- closing ---------------------------------------------------------------------------------- */

void pfs_served_volume_stop(struct pfs_served_volume *v)
{
    if (v)
        pfs_pageservers_stop(v->ps);
}

void pfs_served_volume_stop_in(struct pfs_served_volume *v, unsigned ms)
{
    if (v)
        pfs_pageservers_stop_in(v->ps, ms);
}

void pfs_served_volume_close(struct pfs_served_volume *v)
{
    const struct pfs_error why = pfs_err_save();

    if (!v)
        return;
    pfs_served_volume_unfollow(v);
    pfs_space_client_drain(v->served.base.space);
    pfs_pageservers_stop(v->ps);
    pfs_space_client_destroy(v->served.base.space);
    pfs_served_release(&v->served);
    pfs_pageservers_close(v->ps);
    pfs_tls_free(v->tls);
    if (v->dir)
        pfs_scratch_dir_remove(v->dir);
    free(v->dir);
    pthread_mutex_destroy(&v->on_change_mu);
    free(v);
    pfs_err_restore(0, &why);
}
