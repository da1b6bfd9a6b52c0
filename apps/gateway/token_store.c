#include "apps/gateway/token_store.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/durable.h"
#include "base/human_text.h"
#include "base/io.h"
#include "base/log.h"
#include "base/path.h"
#include "base/replace_file.h"

#define FILE_MAX 65536

/* --- files ------------------------------------------------------------------------------------ */

int pfs_tokens_prepare(const char *state_dir)
{
    struct stat st;

    if (stat(state_dir, &st) != 0)
        return pfs_fail_errno(errno, "%s", state_dir);
    if (st.st_uid != geteuid() || st.st_mode & 022)
        return pfs_fail(PFS_EACCES, "%s %s", state_dir,
                        st.st_uid != geteuid()
                            ? "belongs to another user: use sudo, or another --state-dir"
                            : "may be changed by others, who could add tokens: chmod go-w");
    if (pfs_mkdir_durably(pfs_path("%s/tokens", state_dir).s, 0700) != 0 && errno != EEXIST)
        return pfs_fail_errno(errno, "%s/tokens", state_dir);
    return 0;
}

static int open_tokens(const char *state_dir, struct pfs_io **io)
{
    return pfs_io_posix_create(pfs_path("%s/tokens", state_dir).s, io);
}

/* Each holder has a descriptor of its own, so the lock keeps threads apart, too. */
static int begin_change(const char *state_dir, struct pfs_io **io, int *lock)
{
    int err = open_tokens(state_dir, io);

    if (err)
        return err;
    *lock = openat(pfs_io_posix_dirfd(*io), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (*lock >= 0 && flock(*lock, LOCK_EX) == 0)
        return 0;
    err = pfs_fail_errno(errno, "locking %s/tokens", state_dir);
    if (*lock >= 0)
        close(*lock);
    (*io)->ops->destroy(*io);
    return err;
}

static int end_change(struct pfs_io *io, int lock, int err)
{
    (void)flock(lock, LOCK_UN); /* a child may have inherited it */
    close(lock);
    io->ops->destroy(io);
    return err;
}

static int read_token(struct pfs_io *io, const char *id, struct pfs_token *out)
{
    json_t *json;
    void *text;
    size_t len;
    int err = pfs_io_read_file(io, pfs_path("%s/token", id).s, FILE_MAX, &text, &len);

    if (err)
        return err;
    json = json_loadb(text, len, JSON_REJECT_DUPLICATES, NULL);
    err = pfs_token_from_json(json, out);
    if (!err && strcmp(out->id, id) != 0)
        err = pfs_fail(PFS_ECORRUPT, "it has a different id");
    json_decref(json);
    free(text);
    return err ? pfs_context(err, "the file of token %s", id) : 0;
}

static int write_token(struct pfs_io *io, const struct pfs_token *token)
{
    json_t *json = pfs_token_json(token, true);
    char *text = json_dumps(json, JSON_INDENT(2));
    const int err = text ? pfs_io_replace_file(io, token->id, pfs_path("%s/token", token->id).s,
                                               text, strlen(text))
                         : pfs_fail(PFS_ENOMEM, "out of memory");

    json_decref(json);
    free(text);
    return err;
}

static int remove_token(struct pfs_io *io, const char *id)
{
    int err = io->ops->unlink(io, pfs_path("%s/token", id).s);

    if (!err)
        err = io->ops->sync_dir(io, id);
    if (!err || err == PFS_ENOENT) /* a request under way may still add an answer */
        (void)!pfs_io_remove_tree(io, id);
    return err == PFS_ENOENT ? 0 : err;
}

/* --- reading ---------------------------------------------------------------------------------- */

static bool has_expired(const struct pfs_token *token)
{
    return token->expires_ns && token->expires_ns <= pfs_wall_ns();
}

int pfs_tokens_authenticate(const char *state_dir, const char *text, struct pfs_token *out)
{
    char id[PFS_TOKEN_ID_LEN + 1];
    struct pfs_io *io;
    int err;

    if (!pfs_token_id_of(text, id))
        return pfs_fail(PFS_EACCES, "%s: set PAGEFS_TOKEN to what `pagefs token create` prints",
                        *text ? "that is not a token" : "there is no token");
    if ((err = open_tokens(state_dir, &io)))
        return err;
    err = read_token(io, id, out);
    io->ops->destroy(io);
    if (err == PFS_ENOENT || (!err && !pfs_token_matches(out, text)))
        return pfs_fail(PFS_EACCES,
                        "the token is wrong, was revoked, or belongs to another gateway");
    if (!err && has_expired(out))
        return pfs_fail(PFS_EACCES, "token '%s' expired at %s: ask for a new one", out->name,
                        pfs_time(out->expires_ns).s);
    return err;
}

int pfs_tokens_check(const char *state_dir, const char *id)
{
    struct pfs_token token;
    struct pfs_io *io;
    int err = open_tokens(state_dir, &io);

    if (err)
        return err;
    err = read_token(io, id, &token);
    io->ops->destroy(io);
    if (err == PFS_ENOENT || err == PFS_ECORRUPT || (!err && has_expired(&token)))
        return pfs_fail(PFS_EACCES, "the token was revoked, or has expired");
    return err;
}

struct visiting {
    struct pfs_io *io;
    int (*visit)(void *ctx, struct pfs_token *token);
    void *ctx;
};

static int visit_entry(void *ctx, const char *id)
{
    const struct visiting *v = ctx;
    struct pfs_token token;
    const int err = read_token(v->io, id, &token);

    if (err == PFS_ECORRUPT) /* it lets nobody in, and must not keep others from being revoked */
        pfs_log_warn("gateway", "%s", pfs_err_message());
    if (err == PFS_ENOENT || err == PFS_ENOTDIR || err == PFS_ECORRUPT)
        return 0;
    return err ? err : v->visit(v->ctx, &token);
}

static int each(struct pfs_io *io, int (*visit)(void *ctx, struct pfs_token *token), void *ctx)
{
    return io->ops->list(io, ".", visit_entry, &(struct visiting){io, visit, ctx});
}

int pfs_tokens_each(const char *state_dir, int (*visit)(void *ctx, struct pfs_token *token),
                    void *ctx)
{
    struct pfs_io *io;
    int err = open_tokens(state_dir, &io);

    if (err)
        return err;
    err = each(io, visit, ctx);
    io->ops->destroy(io);
    return err;
}

/* --- changes ---------------------------------------------------------------------------------- */

struct adding {
    struct pfs_io *io;
    const char *name;
    unsigned n;
};

/* Expired tokens stay for a month, so that their holders are told why they are refused. */
static int expire_or_count(void *ctx, struct pfs_token *other)
{
    struct adding *a = ctx;
    const bool same_name = strcmp(other->name, a->name) == 0;

    if (has_expired(other) && (same_name || a->n >= PFS_TOKENS_MAX / 2 ||
                               pfs_wall_ns() - other->expires_ns > PFS_NS_PER_S * 30 * 86400))
        return remove_token(a->io, other->id);
    a->n++;
    if (same_name)
        return pfs_fail(PFS_EEXIST,
                        "there is a token '%s' already: revoke it, or choose another name",
                        a->name);
    return 0;
}

static int check_maker(struct pfs_io *io, const struct pfs_token *token)
{
    struct pfs_token maker;
    const int err = token->n_makers ? read_token(io, token->makers[0], &maker) : 0;

    return err == PFS_ENOENT ? pfs_fail(PFS_EACCES, "the token was revoked") : err;
}

int pfs_tokens_add(const char *state_dir, const struct pfs_token *token)
{
    struct adding a = {.name = token->name};
    int lock, err = begin_change(state_dir, &a.io, &lock);

    if (err)
        return err;
    if (!(err = check_maker(a.io, token)))
        err = each(a.io, expire_or_count, &a);
    if (!err && a.n >= PFS_TOKENS_MAX)
        err = pfs_fail(PFS_ENOSPC, "there are %u tokens, the maximum: revoke some", a.n);
    if (!err && !(err = a.io->ops->mkdir(a.io, token->id)) && !(err = write_token(a.io, token)))
        err = a.io->ops->sync_dir(a.io, ".");
    return end_change(a.io, lock, err);
}

struct revoking {
    struct pfs_io *io;
    const char *id;
    json_t *made;
};

static int remove_if_made(void *ctx, struct pfs_token *t)
{
    const struct revoking *r = ctx;

    if (!pfs_token_is_made_by(t, r->id))
        return 0;
    if (r->made)
        json_array_append_new(r->made, json_string(t->name));
    return remove_token(r->io, t->id);
}

int pfs_tokens_remove(const char *state_dir, const char *id, json_t *made)
{
    struct revoking r = {.id = id, .made = made};
    int lock, err = begin_change(state_dir, &r.io, &lock);

    if (err)
        return err;
    err = each(r.io, remove_if_made, &r);
    return end_change(r.io, lock, err ? err : remove_token(r.io, id));
}

struct moving {
    struct pfs_io *io;
    const char *uuid;
    struct pfs_token_root old, root;
};

static int move_root(void *ctx, struct pfs_token *t)
{
    const struct moving *m = ctx;

    if (t->n_roots == 0 || t->roots[0].id != m->old.id || strcmp(t->uuid, m->uuid) != 0)
        return 0;
    if (m->old.floor)
        t->roots[0].floor = m->old.floor;
    if (m->root.id != m->old.id) {
        t->n_roots += t->n_roots < PFS_TOKEN_ROOTS_MAX;
        memmove(t->roots + 1, t->roots, (t->n_roots - 1) * sizeof(t->roots[0]));
        t->roots[0] = m->root;
    }
    return write_token(m->io, t);
}

int pfs_tokens_set_root(const char *state_dir, const char *uuid, struct pfs_token_root old,
                        struct pfs_token_root root)
{
    struct moving m = {.uuid = uuid, .old = old, .root = root};
    int lock;
    const int err = begin_change(state_dir, &m.io, &lock);

    return err ? err : end_change(m.io, lock, each(m.io, move_root, &m));
}
