#include "fs/layout/writer.h"

#include <assert.h>
#include <jansson.h>
#include <openssl/rand.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/log.h"
#include "fs/layout/journal_tail.h"
#include "fs/layout/root_move.h"
#include "fs/volume/mirror.h"

int pfs_writer_id_make(uint64_t *out)
{
    unsigned char random[8];

    if (RAND_bytes(random, sizeof(random)) != 1)
        return pfs_fail(PFS_EINTERNAL, "can't get random numbers");
    *out = pfs_get64(random) | 1;
    return 0;
}

static json_t *describe_process(void)
{
    char host[256] = "?";

    gethostname(host, sizeof(host) - 1);
    return json_pack("{s:o, s:I}", "host", pfs_json_text(host), "pid", (json_int_t)getpid());
}

/* Takes over doc, which may be NULL. */
static int dump(json_t *doc, char **out)
{
    *out = doc ? json_dumps(doc, JSON_COMPACT) : NULL;
    json_decref(doc);
    return *out ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

int pfs_writer_text(const char *mount, const char *listen, bool replicates, char **out)
{
    json_t *doc = describe_process();

    pfs_json_set_text(doc, "mount", mount);
    if (listen)
        pfs_json_set_text(doc, "listen", listen);
    if (replicates)
        pfs_json_set_bool(doc, "replicates", true);
    return dump(doc, out);
}

int pfs_writer_clone_text(const char *source, const struct pfs_catalog *journals, bool moves,
                          char **out)
{
    json_t *doc = describe_process();
    const int err = pfs_catalog_journals_to_json(journals, doc);

    if (err) {
        json_decref(doc);
        return err;
    }
    pfs_json_set_bool(doc, "clone", true);
    pfs_json_set_text(doc, "source", source);
    if (moves)
        pfs_move_mark_to_json(
            &(struct pfs_move_mark){.state = PFS_MOVE_ARRIVING, .other = pfs_path("%s", source)},
            doc);
    return dump(doc, out);
}

int pfs_writer_mover_text(const struct pfs_move_mark *mark, char **out)
{
    json_t *doc = describe_process();

    pfs_move_mark_to_json(mark, doc);
    return dump(doc, out);
}

char *pfs_writer_leaving(const char *writer)
{
    json_t *doc = writer ? json_loads(writer, 0, NULL) : NULL;
    char *text;

    if (!doc)
        doc = json_object();
    json_object_set_new(doc, "leaving", json_true());
    text = json_dumps(doc, JSON_COMPACT);
    json_decref(doc);
    return text;
}

static bool writer_has(const struct pfs_root *root, const char *key)
{
    json_t *writer = root->writer ? json_loads(root->writer, 0, NULL) : NULL;
    const bool yes = json_is_true(json_object_get(writer, key));

    json_decref(writer);
    return yes;
}

bool pfs_writer_is_leaving(const struct pfs_root *root)
{
    return writer_has(root, "leaving");
}

bool pfs_writer_replicates(const struct pfs_root *root)
{
    return writer_has(root, "replicates");
}

bool pfs_writer_is_clone(const struct pfs_root *root)
{
    return writer_has(root, "clone");
}

struct pfs_path pfs_writer_source(const struct pfs_root *root)
{
    json_t *writer = root->writer ? json_loads(root->writer, 0, NULL) : NULL;
    const struct pfs_path source = pfs_path("%s", pfs_json_string(writer, "source"));

    json_decref(writer);
    return source;
}

int pfs_writer_source_journals(const struct pfs_root *root, struct pfs_catalog *c)
{
    json_t *writer = root->writer ? json_loads(root->writer, 0, NULL) : NULL;
    int err;

    assert(c->safekeepers.n == 0 && c->next_safekeepers.n == 0);
    err = pfs_catalog_journals_from_json(writer, c);
    json_decref(writer);
    return err;
}

struct pfs_path pfs_writer_address(const struct pfs_root *root)
{
    json_t *writer = root->writer ? json_loads(root->writer, 0, NULL) : NULL;
    const char *listen = pfs_json_string(writer, "listen"), *port = strrchr(listen, ':');
    /* "*:5455", "0.0.0.0:5455" and "[::]:5455" say nothing about the machine. */
    const bool anywhere = port && listen + strspn(listen, "*0.[:]") >= port;
    const struct pfs_path address =
        pfs_path("%s%s", anywhere ? pfs_json_string(writer, "host") : "", anywhere ? port : listen);

    json_decref(writer);
    return address;
}

void pfs_writer_say(const struct pfs_root *root, char *out, size_t size)
{
    json_t *writer = root->writer ? json_loads(root->writer, 0, NULL) : NULL;
    const char *host = json_string_value(json_object_get(writer, "host"));
    const char *mount = json_string_value(json_object_get(writer, "mount"));

    if (!host)
        snprintf(out, size, "an unidentified mount");
    else if (!mount || strcmp(mount, "-") == 0)
        snprintf(out, size, "process %lld on host %s",
                 (long long)json_integer_value(json_object_get(writer, "pid")), host);
    else
        snprintf(out, size, "the mount on %s of host %s (process %lld)", mount, host,
                 (long long)json_integer_value(json_object_get(writer, "pid")));
    json_decref(writer);
}

int pfs_writer_report_fenced(struct pfs_volume *vol, const struct pfs_objstore *store,
                             const struct pfs_root *root)
{
    char why[1024], writer[512];

    pfs_writer_say(root, writer, sizeof(writer));
    snprintf(why, sizeof(why), "%s: the volume was taken over by %s", store->url, writer);
    if (vol) {
        pfs_log_error("remote",
                      "%s; it can no longer be written here. Writes that weren't uploaded stay on "
                      "this machine",
                      why);
        pfs_mirror_fence(vol, why);
    }
    return pfs_fail(PFS_EFENCED, "%s", why);
}

struct pfs_path pfs_writer_say_newest(const struct pfs_root *root, uint32_t branch)
{
    const struct pfs_root_branch *b = pfs_root_find(root, branch);
    const uint64_t ns = b && b->newest_ns ? b->newest_ns : root->written_ns, now = pfs_wall_ns();

    return pfs_path("%.19sZ (%llu s ago)%s", pfs_time(ns).s,
                    (unsigned long long)((now - pfs_min64(now, ns)) / PFS_NS_PER_S),
                    b && b->newest_ns ? "" : " or earlier");
}

static int in_use(const struct pfs_objstore *store, const struct pfs_root *root)
{
    char writer[512];

    pfs_writer_say(root, writer, sizeof(writer));
    return pfs_fail(PFS_EBUSY,
                    "%s is in use by %s. Unmount it there, and wait until that process has ended. "
                    "If that machine is lost, run `pagefs takeover %s DIR`%s%s",
                    store->url, writer, pfs_shell_word(store->url).s,
                    root->has_all_commits ? ""
                                          : "; without safekeepers, the default branch then lacks "
                                            "what was written after ",
                    root->has_all_commits ? ""
                                          : pfs_writer_say_newest(root, root->default_branch).s);
}

/* An interrupted clone blocks nobody. */
int pfs_root_check_free(const struct pfs_objstore *store, const struct pfs_root *root,
                        const struct pfs_writer *self)
{
    const struct pfs_move_mark mark = pfs_root_move_mark(root);

    if (mark.state != PFS_MOVE_NONE && !self->moves)
        return pfs_move_mark_check(&mark, store->url);
    return root->writer_id && root->writer_id != self->writer_id && !self->takeover &&
                   !pfs_writer_is_clone(root)
               ? in_use(store, root)
               : 0;
}

/* It isn't known whether our root was stored: find out. Once another root has replaced the one
 * with the sequence `replaced`, our conditional write can no longer succeed. */
static int check_root_stored(struct pfs_objstore *store, const struct pfs_obj_call *call,
                             const struct pfs_root *root, uint64_t replaced,
                             char etag[PFS_OBJ_ETAG_MAX])
{
    struct pfs_root now;
    bool ours, older;
    int err = pfs_root_get(store, call, &now, etag);

    if (err)
        return err;
    ours = now.writer_id == root->writer_id && now.generation == root->generation;
    older = now.generation < root->generation && now.sequence <= replaced;
    pfs_root_release(&now);
    if (older)
        return pfs_fail(PFS_EUNKNOWN,
                        "%s: it is unknown whether the store accepted the new root; try again",
                        store->url);
    return ours ? 0 : pfs_fail(PFS_ECHANGED, "%s: another process got there first", store->url);
}

int pfs_root_resume(const struct pfs_writer *self, struct pfs_root *root)
{
    char *writer = strdup(self->writer);

    if (!writer)
        return pfs_fail(PFS_ENOMEM, "out of memory");
    free(root->writer);
    root->writer = writer;
    root->writer_id = self->writer_id;
    root->has_all_commits = self->has_all_commits;
    return 0;
}

int pfs_root_claim(struct pfs_objstore *store, const struct pfs_obj_call *call,
                   const struct pfs_writer *self, struct pfs_root *root,
                   char etag[PFS_OBJ_ETAG_MAX])
{
    const uint64_t replaced = root->sequence;
    char copy[PFS_TAG_MAX];
    int err;

    assert(self->writer_id != 0);
    if (*etag && strcmp(root->uuid, self->uuid) != 0)
        return pfs_fail(PFS_EEXIST, "%s holds a volume already, %s", store->url, root->uuid);
    err = pfs_root_check_free(store, root, self);
    if (!err)
        err = pfs_root_resume(self, root);
    if (err)
        return err;
    snprintf(root->uuid, sizeof(root->uuid), "%s", self->uuid);
    root->writers = pfs_root_writers_next(root, self->writer_id);
    root->generation++;
    root->sequence += 2; /* the fenced writer may be about to store a copy of the next root */
    if (self->vouches)
        root->vouched = root->sequence;
    root->written_ns = pfs_wall_ns();
    if (!*etag)
        return 0;
    err = pfs_root_put(store, call, root, etag);
    if (err == PFS_EUNKNOWN)
        err = check_root_stored(store, call, root, replaced, etag);
    /* The stored root still names the tails, which lead a reader to the same pieces. */
    if (!err)
        err = pfs_tails_close(store, call, root);
    return err ? err : pfs_root_put_copy(store, call, root, copy);
}
