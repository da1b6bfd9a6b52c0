#include "fs/serve/answers.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/disk_watch.h"
#include "base/peer_error.h"
#include "base/problems.h"
#include "consensus/message.h"
#include "fs/serve/space_calls.h"
#include "fs/volume/branch/branch_names.h"
#include "fs/volume/volume_dir.h"

/* --- reads from a store ----------------------------------------------------------------------- */

/* Add the newest version of a key. PFS_ENOENT: there is none. */
static int add_newest(struct pfs_store *s, const struct pfs_key *key, pfs_lsn lsn,
                      struct pfs_buf *answer)
{
    const size_t at = answer->len;
    struct pfs_version v;
    int err = pfs_buf_extend(answer, PFS_ANSWER_VERSION) ? 0 : PFS_ENOMEM;

    if (!err)
        err = pfs_store_newest(s, key, lsn, answer, &v);
    if (err)
        answer->len = at;
    else
        pfs_answer_added(answer, at, &v);
    return err;
}

static int get(struct pfs_store *s, const struct pfs_call *c, struct pfs_buf *answer)
{
    int err = add_newest(s, &c->from, c->lsn, answer);

    return err == PFS_ENOENT ? 0 : err;
}

static int add_page(struct pfs_store *s, const struct pfs_key *key, pfs_lsn lsn,
                    struct pfs_buf *answer)
{
    const struct pfs_version none = {.key = *key, .kind = PFS_KIND_DELETE};
    const int err = add_newest(s, key, lsn, answer);

    return err == PFS_ENOENT ? pfs_answer_add(answer, &none) : err;
}

/* The page is read directly into the buffer, after the end of the answer. */
static int add_digest(struct pfs_store *s, const struct pfs_key *key, pfs_lsn lsn,
                      struct pfs_page_mac *mac, struct pfs_buf *answer)
{
    const size_t at = answer->len;
    struct pfs_version v = {.key = *key, .kind = PFS_KIND_DELETE};
    unsigned char digest[PFS_DIGEST_BYTES];
    int err = pfs_store_newest(s, key, lsn, answer, &v);

    answer->len = at;
    if (!err || err == PFS_ENOENT)
        err = pfs_page_mac_sum(mac, v.data, v.len, digest + 4);
    if (err)
        return err;
    pfs_put32(digest, v.len);
    v.data = digest;
    v.len = sizeof(digest);
    return pfs_answer_add(answer, &v);
}

/* A call for chosen pages spans a whole group, even if it is a lookup of one page. */
static void expect_pages(struct pfs_store *s, const struct pfs_call *c)
{
    const uint64_t chosen = c->to.a | c->to.b;
    uint64_t first = 0, end = c->count;

    if (c->to.type == PFS_PAGES_CHOSEN && chosen) {
        first = (uint64_t)__builtin_ctzll(chosen);
        end = 64 - (uint64_t)__builtin_clzll(chosen);
    }
    pfs_store_expect_pages(s, c->from.a, c->from.b + first, end - first, UINT64_MAX, c->lsn);
}

static int pages(struct pfs_store *s, const struct pfs_call *c, struct pfs_buf *answer)
{
    const bool chosen = c->to.type == PFS_PAGES_CHOSEN;
    struct pfs_page_mac mac = {.key = c->lsn_from};
    struct pfs_key key = c->from;
    int err = 0;

    if (key.type != PFS_KEY_PAGE || c->count > (chosen ? 64 : PFS_CALL_PAGES_MAX))
        return pfs_fail(PFS_EINVAL, "a call for something other than pages, or for too many");
    expect_pages(s, c);
    for (uint32_t i = 0; i < c->count && !err; i++, key.b++)
        if (!chosen || c->to.a >> i & 1)
            err = add_page(s, &key, c->lsn, answer);
        else if (c->to.b >> i & 1)
            err = add_digest(s, &key, c->lsn, &mac, answer);
    pfs_page_mac_release(&mac);
    if (chosen)
        pfs_answer_more(answer);
    return err;
}

static int scan(struct pfs_store *s, const struct pfs_call *c, struct pfs_buf *answer)
{
    const size_t max = c->count < PFS_CALL_SCAN_BYTES ? c->count : PFS_CALL_SCAN_BYTES;
    struct pfs_version v;
    struct pfs_scan *scan;
    int err = c->lsn_from ? pfs_scan_changes_begin(s, &c->from, &c->to, c->lsn_from, c->lsn, &scan)
                          : pfs_scan_begin(s, &c->from, &c->to, c->lsn, &scan);

    if (err)
        return err;
    while ((err = pfs_scan_next(scan, &v)) == 0) {
        if (answer->len > max) {
            pfs_answer_more(answer);
            break;
        }
        if (v.key.type == PFS_KEY_PAGE) /* if the client wants the data, it asks for the page */
            v.len = 0;
        if (v.kind == PFS_KIND_LOST) /* the protocol has no such kind; reading it fails */
            v = (struct pfs_version){.key = v.key, .lsn = v.lsn, .kind = PFS_KIND_VALUE};
        err = pfs_answer_add(answer, &v);
        if (err)
            break;
    }
    pfs_scan_end(scan);
    return err == PFS_ENOENT ? 0 : err;
}

static int round_down(struct pfs_store *s, const struct pfs_call *c, struct pfs_buf *answer)
{
    struct pfs_version v = {0};
    int err = pfs_store_round(s, c->lsn, &v.lsn);

    return err ? err : pfs_answer_add(answer, &v);
}

int pfs_answer_from(struct pfs_store *store, const struct pfs_call *call, struct pfs_buf *answer)
{
    int err = pfs_answer_begin(answer);

    if (err)
        return err;
    switch (call->kind) {
    case PFS_CALL_GET:
        return get(store, call, answer);
    case PFS_CALL_PAGES:
        return pages(store, call, answer);
    case PFS_CALL_SCAN:
        return scan(store, call, answer);
    case PFS_CALL_ROUND:
        return round_down(store, call, answer);
    default:
        return pfs_fail(PFS_EINVAL, "a call that isn't about a branch's versions");
    }
}

/* --- all calls -------------------------------------------------------------------------------- */

void pfs_answerer_unpin(struct pfs_answerer *a)
{
    if (a->store)
        pfs_volume_put(a->config->volume, a->store);
    a->store = NULL;
}

static int get_store(struct pfs_answerer *a, uint32_t branch, pfs_lsn lsn)
{
    int err;

    if (a->store && a->branch == branch && a->lsn == lsn)
        return 0;
    pfs_answerer_unpin(a);
    err = pfs_volume_at(a->config->volume, branch, lsn, &a->store);
    if (err)
        a->store = NULL;
    a->branch = branch;
    a->lsn = lsn;
    a->pinned_ms = pfs_mono_ms();
    return err;
}

static int add_text(struct pfs_buf *answer, const char *text, size_t len)
{
    const struct pfs_version v = {.kind = PFS_KIND_VALUE, .len = (uint32_t)len, .data = text};

    return pfs_answer_add(answer, &v);
}

int pfs_answerer_text(struct pfs_answerer *a, const char *text)
{
    const size_t len = text ? strlen(text) : 0;
    const int err = pfs_answer_begin(&a->answer);

    if (!err && len > PFS_MESSAGE_DATA_MAX - PFS_ANSWER_HEAD - PFS_ANSWER_VERSION)
        return pfs_fail(PFS_EINVAL, "the answer is too long for one message");
    return err ? err : add_text(&a->answer, text, len);
}

/* Add the catalog's changes since this generation to the answer, or else the whole catalog. */
static int add_catalog(struct pfs_answerer *a, uint64_t generation)
{
    struct pfs_volume *vol = a->config->volume;
    char *text = NULL;
    size_t len;
    int err = 0;

    if (pfs_volume_generation(vol) > generation)
        err = pfs_volume_catalog_since(vol, generation, &text, &len, NULL);
    if (!err && text)
        err = add_text(&a->answer, text, len);
    free(text);
    return err;
}

/* Answer with the volume file and the catalog. */
static int add_volume(struct pfs_answerer *a)
{
    struct pfs_io *io = pfs_volume_dir_io(pfs_volume_get_dir(a->config->volume));
    void *text;
    size_t len;
    int err = pfs_io_read_file(io, "volume", PFS_VOLUME_FILE_MAX, &text, &len);

    if (err)
        return err;
    err = pfs_answer_begin(&a->answer);
    if (!err)
        err = add_text(&a->answer, text, len);
    free(text);
    return err ? err : add_catalog(a, 0);
}

static uint64_t own_journals(const struct pfs_answerer *a)
{
    const struct pfs_catalog *c = pfs_volume_catalog(a->config->volume);
    const uint64_t journals = pfs_call_journals(c->incarnation);

    pfs_volume_catalog_put(a->config->volume, c);
    return journals;
}

/* The text for PFS_REQUEST_READERS. The caller frees it. */
static int describe_readers(const struct pfs_answerer *a, char **text)
{
    const struct pfs_pageserver_config *config = a->config;
    json_t *doc = json_pack("{s:s*, s:I, s:o*}", "zone", config->zone, "journals",
                            (json_int_t)own_journals(a), "pageservers",
                            config->readers ? config->readers(config->ctx) : NULL);

    *text = doc ? json_dumps(doc, JSON_COMPACT) : NULL;
    json_decref(doc);
    return *text ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

static int tell_zone(struct pfs_answerer *a)
{
    char *text;
    int err = describe_readers(a, &text);

    if (!err)
        err = pfs_answerer_text(a, text);
    free(text);
    return err;
}

/* Carry out a request. The answer contains its result, and the catalog after it. */
static int carry_out(struct pfs_answerer *a, const struct pfs_call *call)
{
    const struct pfs_pageserver_config *config = a->config;
    char *text = NULL;
    int err = 0;

    if (call->text_len && !config->request)
        return pfs_fail(PFS_ENOTSUP, "this pageserver doesn't accept requests");
    if (call->count & PFS_REQUEST_CONFIRMED)
        err = pfs_volume_confirm_owner(config->volume);
    if (!err && call->text_len)
        err = config->request(config->ctx, a->rights, call->text, call->text_len, &text);
    if (!err && pfs_call_asks_readers(call))
        err = describe_readers(a, &text);
    if (!err)
        err = pfs_answerer_text(a, text);
    free(text);
    if (err)
        return err;
    pfs_answer_more(&a->answer);
    a->watches = pfs_call_watches(call);
    return add_catalog(a, call->lsn);
}

/* Damage stays a problem until a verification of the volume's objects finds none. Returns err. */
static int note_damage(const struct pfs_answerer *a, int err)
{
    struct pfs_problems *problems = pfs_volume_problems(a->config->volume);

    if (err == PFS_ECORRUPT)
        pfs_problem_set(problems, PFS_PROBLEM_DAMAGE, problems, 0, "%s", pfs_err_message());
    return err;
}

static int read_branch(struct pfs_answerer *a, uint32_t branch, const struct pfs_call *call)
{
    int err = get_store(a, branch, call->lsn);

    return note_damage(a, err ? err : pfs_answer_from(a->store, call, &a->answer));
}

/* Another pageserver has the volume: whatever can't be answered here can be answered there. */
static int answer_standing_by(struct pfs_answerer *a, uint32_t branch, const struct pfs_call *call)
{
    const struct pfs_pageserver_config *config = a->config;

    if (pfs_call_asks_readers(call) && call->count & PFS_REQUEST_ANY)
        return tell_zone(a);
    if (!pfs_call_reads(call->kind)) {
        const struct pfs_path owner =
            config->owner ? config->owner(config->ctx) : pfs_path("%s", "");

        return pfs_fail_not_owner(owner.s);
    }
    if (!config->has(config->ctx, branch, call->lsn))
        return pfs_fail(PFS_EAGAIN, "it is on standby, and doesn't have that yet");
    return read_branch(a, branch, call) ? pfs_fail(PFS_EAGAIN, "%s", pfs_err_message()) : 0;
}

/* If this owner was replaced while it worked on a call, the mount asks the next one. */
static int unless_replaced(int err)
{
    return err == PFS_EFENCED ? pfs_fail(PFS_EAGAIN, "it is ending") : err;
}

static uint64_t traits(const struct pfs_answerer *a)
{
    struct pfs_problems *problems = pfs_volume_problems(a->config->volume);
    uint64_t all = PFS_SERVED_DIGESTS;

    if (a->config->encrypted)
        all |= PFS_SERVED_ENCRYPTED;
    if (pfs_problem_exists(problems, PFS_PROBLEM_DAMAGE, NULL))
        all |= PFS_SERVED_DAMAGED;
    return all;
}

static int answer(struct pfs_answerer *a, uint32_t branch, const struct pfs_call *call)
{
    const uint8_t *uuid = pfs_volume_dir_info(pfs_volume_get_dir(a->config->volume))->uuid;
    int err = 0;

    if (call->kind != PFS_CALL_VOLUME && call->kind != PFS_CALL_REQUEST &&
        call->kind != PFS_CALL_KEEP)
        err = pfs_rights_check(a->rights, PFS_MAY_READ, uuid, branch);
    if (err)
        return err;
    if (!pfs_call_reads(call->kind)) /* it may wait for a deletion, which waits for the pin */
        pfs_answerer_unpin(a);
    if (a->ending)
        return pfs_fail(PFS_EAGAIN, "it is ending");
    if (call->journals && call->journals != own_journals(a))
        return pfs_fail(PFS_EAGAIN, "the volume was recovered, and it follows other journals");
    if (a->config->has)
        return answer_standing_by(a, branch, call);
    if (call->kind == PFS_CALL_VOLUME)
        return add_volume(a);
    if (call->kind == PFS_CALL_REQUEST)
        return carry_out(a, call);
    if (call->kind == PFS_CALL_SPACE) {
        err = call->lsn ? pfs_rights_check(a->rights, PFS_MAY_WRITE, uuid, branch) : 0;
        return err ? err : pfs_space_answer(a->grants, branch, call, &a->answer);
    }
    if (call->kind == PFS_CALL_REACH) {
        err = unless_replaced(pfs_volume_reach(a->config->volume, branch, call->lsn));
        return err ? err : pfs_answer_begin(&a->answer);
    }
    if ((call->kind == PFS_CALL_STATE || call->kind == PFS_CALL_KEEP) && call->from.a)
        pfs_kept_states_connect(a->kept, &a->lease, call->from.a);
    if (call->kind == PFS_CALL_KEEP)
        return pfs_kept_states_list(a->kept, a->rights, call, &a->answer);
    if (call->kind == PFS_CALL_STATE)
        return unless_replaced(
            note_damage(a, pfs_kept_states_ask(a->kept, branch, call, traits(a), &a->answer)));
    return unless_replaced(read_branch(a, branch, call));
}

/* The failure of this machine's disk says nothing about the data, so the mount must wait for
 * another pageserver instead of giving EIO to Postgres. */
static int unless_disk_failed(const struct pfs_answerer *a, int err)
{
    const struct pfs_volume_dir *dir = pfs_volume_get_dir(a->config->volume);

    if (err != PFS_EIO && err != PFS_EROFS)
        return err;
    /* The probe writes, so it says nothing about a directory that is only read. */
    if (!pfs_volume_remote_branches(a->config->volume) && !pfs_volume_dir_is_writable(dir))
        return err;
    return pfs_disk_probe(pfs_volume_dir_path(dir)) ? PFS_EAGAIN : err;
}

int pfs_answerer_call(struct pfs_answerer *a, uint32_t branch, const void *data, size_t len)
{
    struct pfs_call call;
    int err = pfs_call_decode(data, len, &call);

    if (!err) {
        err = answer(a, branch, &call);
        if (!pfs_call_changes(&call)) /* a change must not be repeated */
            err = unless_disk_failed(a, err);
    }
    if (!err && a->answer.len > PFS_MESSAGE_DATA_MAX)
        err = pfs_fail(PFS_EINVAL, "the answer is too long for one message");
    if (err && pfs_answer_fail(&a->answer, err)) /* out of memory: the client will ask again */
        a->answer.len = 0;
    return err;
}

void pfs_answerer_init(struct pfs_answerer *a, const struct pfs_pageserver_config *config,
                       struct pfs_kept_states *kept, struct pfs_space_grants *grants,
                       const struct pfs_rights *rights)
{
    *a = (struct pfs_answerer){.config = config, .kept = kept, .grants = grants, .rights = rights};
    pfs_buf_init(&a->answer, (size_t)2 * PFS_MESSAGE_DATA_MAX);
}

void pfs_answerer_release(struct pfs_answerer *a)
{
    pfs_answerer_unpin(a);
    pfs_kept_states_connect(a->kept, &a->lease, 0);
    pfs_buf_release(&a->answer);
}
