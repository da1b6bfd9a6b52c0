#include "fs/serve/calls.h"

#include <string.h>

#include "base/bytes.h"
#include "base/peer_error.h"

/* --- calls ------------------------------------------------------------------------------------ */

void pfs_call_encode(const struct pfs_call *c, unsigned char buf[PFS_CALL_BYTES])
{
    memset(buf, 0, PFS_CALL_BYTES);
    buf[0] = (unsigned char)c->kind;
    buf[1] = c->from.type;
    buf[2] = c->to.type;
    pfs_put32(buf + 4, c->count);
    pfs_put64(buf + 8, c->lsn_from);
    pfs_put64(buf + 16, c->lsn);
    pfs_put64(buf + 24, c->from.a);
    pfs_put64(buf + 32, c->from.b);
    pfs_put64(buf + 40, c->to.a);
    pfs_put64(buf + 48, c->to.b);
    pfs_put64(buf + 56, c->journals);
}

int pfs_call_decode(const void *data, size_t len, struct pfs_call *out)
{
    const unsigned char *buf = data;

    if (len < PFS_CALL_BYTES || buf[0] == 0 || buf[0] >= PFS_CALL_LIMIT ||
        (len > PFS_CALL_BYTES && buf[0] != PFS_CALL_REQUEST && buf[0] != PFS_CALL_KEEP))
        return pfs_fail(PFS_EINVAL, "a call that this pageserver doesn't know: is the mount's "
                                    "program newer?");
    *out = (struct pfs_call){
        .kind = buf[0],
        .count = pfs_get32(buf + 4),
        .lsn_from = pfs_get64(buf + 8),
        .lsn = pfs_get64(buf + 16),
        .from = {.type = buf[1], .a = pfs_get64(buf + 24), .b = pfs_get64(buf + 32)},
        .to = {.type = buf[2], .a = pfs_get64(buf + 40), .b = pfs_get64(buf + 48)},
        .journals = pfs_get64(buf + 56),
        .text = (const char *)buf + PFS_CALL_BYTES,
        .text_len = len - PFS_CALL_BYTES};
    return 0;
}

/* --- answers ---------------------------------------------------------------------------------- */

int pfs_answer_begin(struct pfs_buf *answer)
{
    answer->len = 0;
    return pfs_buf_extend(answer, PFS_ANSWER_HEAD) ? 0 : PFS_ENOMEM;
}

void pfs_answer_added(struct pfs_buf *answer, size_t at, const struct pfs_version *v)
{
    unsigned char *head = answer->data + at;

    pfs_put64(head, v->lsn);
    pfs_put64(head + 8, v->key.a);
    pfs_put64(head + 16, v->key.b);
    pfs_put32(head + 24, v->len);
    head[28] = v->key.type;
    head[29] = v->kind;
    head[30] = v->depth;
    head[31] = 0;
    pfs_put32(answer->data + 4, pfs_get32(answer->data + 4) + 1);
}

int pfs_answer_add(struct pfs_buf *answer, const struct pfs_version *v)
{
    const size_t at = answer->len;

    if (!pfs_buf_extend(answer, PFS_ANSWER_VERSION) ||
        (v->len && pfs_buf_add(answer, v->data, v->len)))
        return PFS_ENOMEM;
    pfs_answer_added(answer, at, v);
    return 0;
}

void pfs_answer_more(struct pfs_buf *answer)
{
    pfs_put32(answer->data + 4, pfs_get32(answer->data + 4) | PFS_ANSWER_MORE);
}

int pfs_answer_fail(struct pfs_buf *answer, int err)
{
    const char *text = pfs_err_message();

    if (pfs_answer_begin(answer))
        return PFS_ENOMEM;
    pfs_put32(answer->data, (uint32_t)err);
    return pfs_buf_add(answer, text, strlen(text));
}

int pfs_answer_fail_mismatch(void)
{
    return pfs_fail(PFS_ECORRUPT, "the pageserver's answer makes no sense");
}

int pfs_answer_read(const void *data, size_t len, struct pfs_answer *out)
{
    const unsigned char *buf = data;
    int err;

    if (len < PFS_ANSWER_HEAD)
        return pfs_answer_fail_mismatch();
    err = (int32_t)pfs_get32(buf);
    if (err > 0 || err <= PFS_ERR_LIMIT)
        return pfs_answer_fail_mismatch();
    if (err)
        return pfs_peer_error_take_text(pfs_fail(err, "%.*s", (int)(len - PFS_ANSWER_HEAD),
                                                 (const char *)buf + PFS_ANSWER_HEAD),
                                        pfs_err_message());
    *out = (struct pfs_answer){.at = buf + PFS_ANSWER_HEAD,
                               .end = buf + len,
                               .left = pfs_get32(buf + 4) & ~PFS_ANSWER_MORE,
                               .more = pfs_get32(buf + 4) & PFS_ANSWER_MORE};
    return 0;
}

int pfs_answer_next(struct pfs_answer *a, struct pfs_version *v)
{
    const unsigned char *at = a->at;

    if (a->left == 0)
        return a->at == a->end ? PFS_ENOENT : pfs_answer_fail_mismatch();
    if (a->end - at < PFS_ANSWER_VERSION)
        return pfs_answer_fail_mismatch();
    *v = (struct pfs_version){
        .lsn = pfs_get64(at),
        .key = {.type = at[28], .a = pfs_get64(at + 8), .b = pfs_get64(at + 16)},
        .len = pfs_get32(at + 24),
        .kind = at[29],
        .depth = at[30]};
    at += PFS_ANSWER_VERSION;
    if ((size_t)(a->end - at) < v->len)
        return pfs_answer_fail_mismatch();
    v->data = v->len ? at : NULL;
    a->at = at + v->len;
    a->left--;
    return 0;
}

int pfs_answer_next_of(struct pfs_answer *a, const struct pfs_key *key, pfs_lsn lsn,
                       struct pfs_version *v)
{
    const int err = pfs_answer_next(a, v);

    if (!err && (pfs_key_cmp(&v->key, key) != 0 || v->lsn > lsn ||
                 (v->lsn == 0 && key->type != PFS_KEY_PAGE)))
        return pfs_answer_fail_mismatch();
    return err;
}

/* --- states ----------------------------------------------------------------------------------- */

#define STATE_BYTES 32

int pfs_served_state_add(struct pfs_buf *answer, const struct pfs_served_state *state)
{
    unsigned char bytes[STATE_BYTES];
    const struct pfs_version v = {.kind = PFS_KIND_VALUE, .len = sizeof(bytes), .data = bytes};
    const struct pfs_version published = {.key = {.a = state->traits, .b = state->backlog},
                                          .kind = PFS_KIND_VALUE,
                                          .lsn = state->published};
    int err = pfs_answer_begin(answer);

    pfs_put64(bytes, state->end);
    pfs_put64(bytes + 8, state->end_prev);
    pfs_put64(bytes + 16, state->horizon);
    pfs_put64(bytes + 24, state->next_ino);
    if (!err)
        err = pfs_answer_add(answer, &v);
    return err ? err : pfs_answer_add(answer, &published);
}

int pfs_served_state_read(struct pfs_answer *answer, struct pfs_served_state *out)
{
    const unsigned char *bytes;
    struct pfs_version v;
    int err = pfs_answer_next(answer, &v);

    if (err || v.len != STATE_BYTES)
        return pfs_answer_fail_mismatch();
    bytes = v.data;
    *out = (struct pfs_served_state){.end = pfs_get64(bytes),
                                     .end_prev = pfs_get64(bytes + 8),
                                     .horizon = pfs_get64(bytes + 16),
                                     .next_ino = pfs_get64(bytes + 24)};
    if (pfs_answer_next(answer, &v))
        return pfs_answer_fail_mismatch();
    out->published = v.lsn;
    out->traits = v.key.a;
    out->backlog = (uint32_t)v.key.b;
    return 0;
}

int pfs_call_read(struct pfs_caller *caller, uint32_t branch, const struct pfs_call *call,
                  struct pfs_reply *reply)
{
    const int err = caller->call(caller, branch, call, reply);

    return err == PFS_ENOENT ? pfs_context(PFS_ESTALE, "the branch was deleted") : err;
}
