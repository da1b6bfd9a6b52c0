/* Loads and saves the records of the gateway's databases, and derives role names, passwords and
 * URLs from them. */
#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#include "apps/gateway/database/database_impl.h"
#include "apps/gateway/token.h"
#include "base/bytes.h"
#include "base/hex.h"
#include "base/percent_code.h"
#include "base/replace_file.h"

#define DIR_NAME   "db"
#define SETS_DIR   "replicas"
#define SUFFIX     ".json"
#define RECORD_MAX (16u << 20)
#define SLASH      "%2F"

/* --- files ------------------------------------------------------------------------------------ */

static int random_bytes(void *bytes, size_t len)
{
    if (getrandom(bytes, len, 0) != (ssize_t)len)
        return pfs_fail_errno(errno, "getting random numbers");
    return 0;
}

static int load_secret(struct pfs_databases *d)
{
    void *bytes;
    size_t len;
    int err = pfs_io_read_file(d->state, DIR_NAME "/secret", 4096, &bytes, &len);

    if (err == PFS_ENOENT && !(err = random_bytes(d->secret, sizeof(d->secret))))
        return pfs_io_replace_file(d->state, DIR_NAME, DIR_NAME "/secret", d->secret,
                                   sizeof(d->secret));
    if (err)
        return err;
    if (len == sizeof(d->secret))
        memcpy(d->secret, bytes, len);
    else
        err = pfs_fail(PFS_ECORRUPT, "the file 'secret' is damaged");
    explicit_bzero(bytes, len);
    free(bytes);
    return err;
}

static const char *dir_of(const struct pfs_db_record *r)
{
    return r->replicas ? SETS_DIR : DIR_NAME;
}

struct loading {
    const char *dir;
    struct pfs_databases *d;
    int (*add)(struct pfs_databases *d, const char *role, struct pfs_db_record *record);
};

/* A damaged record stops the gateway: it may have had the floor of a mask. */
static int load_record(void *ctx, const char *name)
{
    const struct loading *l = ctx;
    const size_t role_len = PFS_DB_ROLE_BYTES - 1;
    struct pfs_db_record record;
    void *text;
    size_t len;
    int err;

    if (strlen(name) <= role_len || strcmp(name + role_len, SUFFIX) != 0)
        return 0;
    err = pfs_io_read_file(l->d->state, pfs_path("%s/%s", l->dir, name).s, RECORD_MAX, &text, &len);
    if (err)
        return err;
    err = pfs_db_record_decode(json_loadb(text, len, 0, NULL), &record);
    free(text);
    if (err != PFS_ECORRUPT)
        return err ? err : l->add(l->d, pfs_path("%.*s", (int)role_len, name).s, &record);
    return pfs_fail(PFS_ECORRUPT,
                    "%s is damaged: restore it, or remove it and delete its branch. If that has a "
                    "mask, also revoke the tokens for its subtree",
                    name);
}

static int load_dir(struct loading *l)
{
    struct pfs_io *io = l->d->state;
    int err = io->ops->mkdir(io, l->dir);

    if (!err || err == PFS_EEXIST)
        err = io->ops->sync_dir(io, ".");
    if (!err)
        err = io->ops->list(io, l->dir, load_record, l);
    return err ? pfs_context(err, "%s/%s", l->d->config.state_dir, l->dir) : 0;
}

int pfs_db_records_load(struct pfs_databases *d,
                        int (*add)(struct pfs_databases *d, const char *role,
                                   struct pfs_db_record *record))
{
    int err = load_dir(&(struct loading){DIR_NAME, d, add});

    if (err || (err = load_dir(&(struct loading){SETS_DIR, d, add})))
        return err;
    err = load_secret(d);
    return err ? pfs_context(err, "%s/" DIR_NAME, d->config.state_dir) : 0;
}

/* Returns 1 and the next record, 0 at the end, or an error for one that can't be read. */
static int next_stored(DIR *dir, const char *state_dir, struct pfs_db_record *out)
{
    for (const struct dirent *e; dir && (errno = 0, e = readdir(dir));) {
        const struct pfs_path file = pfs_path("%s/" DIR_NAME "/%s", state_dir, e->d_name);
        int err;

        if (fnmatch("*" SUFFIX, e->d_name, 0) != 0)
            continue;
        err = pfs_db_record_decode(json_load_file(file.s, 0, NULL), out);
        if (!err || access(file.s, F_OK) == 0 || errno != ENOENT)
            return err ? err : 1;
    }
    const int list_err = dir && errno ? pfs_fail_errno(errno, "%s/" DIR_NAME, state_dir) : 0;

    pfs_db_record_init(out);
    return list_err;
}

uint64_t pfs_databases_stored_floor(const char *state_dir, const char *uuid, uint32_t branch_id,
                                    const char *branch)
{
    DIR *dir = opendir(pfs_path("%s/" DIR_NAME, state_dir).s);
    uint64_t floor = dir || errno == ENOENT ? 0 : UINT64_MAX;
    struct pfs_db_record r;
    int found;

    for (; (found = next_stored(dir, state_dir, &r)) > 0; pfs_db_record_release(&r))
        floor = pfs_max64(floor, pfs_db_record_floor(&r, uuid, branch_id, branch));
    if (dir)
        closedir(dir);
    return found ? UINT64_MAX : floor;
}

void pfs_databases_stored_record(const char *state_dir, const char *uuid, uint32_t branch_id,
                                 const char *branch, struct pfs_db_record *out)
{
    DIR *dir = opendir(pfs_path("%s/" DIR_NAME, state_dir).s);

    while (next_stored(dir, state_dir, out) && !pfs_db_record_has_had(out, uuid, branch_id, branch))
        pfs_db_record_release(out);
    if (dir)
        closedir(dir);
}

int pfs_databases_stored_urls(const char *state_dir, const json_t *token_ids, json_t *names)
{
    DIR *dir = opendir(pfs_path("%s/" DIR_NAME, state_dir).s);
    struct pfs_db_record r;
    struct pfs_path id;
    int found;

    for (; (found = next_stored(dir, state_dir, &r)) > 0; pfs_db_record_release(&r)) {
        bool has_url = false;

        for (const char *list = r.url_tokens; pfs_role_list_next(&list, &id);)
            has_url |= json_object_get(token_ids, id.s) != NULL;
        if (has_url && r.stage != PFS_DB_GONE)
            json_array_append_new(names, pfs_json_text(pfs_db_decode(r.branch).s));
    }
    if (dir)
        closedir(dir);
    return found;
}

static void publish(struct pfs_db *db, const struct pfs_db_record *record)
{
    struct pfs_db_record old = db->record;

    pthread_mutex_lock(&db->all->mu);
    db->record = *record;
    pthread_mutex_unlock(&db->all->mu);
    pfs_db_record_release(&old);
}

int pfs_db_save(struct pfs_db *db, const struct pfs_db_record *r)
{
    struct pfs_db_record copy;
    char *text = pfs_db_record_decode(pfs_db_record_encode(r), &copy)
                     ? NULL
                     : json_dumps(copy.storage, JSON_INDENT(1));
    const int err = text && strlen(text) < RECORD_MAX
                        ? pfs_io_replace_file(db->all->state, dir_of(r),
                                              pfs_path("%s/%s" SUFFIX, dir_of(r), db->role).s, text,
                                              strlen(text))
                        : pfs_fail(PFS_ENOMEM, "it is too large, or a name is not UTF-8");

    free(text);
    if (err) {
        pfs_db_record_release(&copy);
        return pfs_context(err, "saving the database's record");
    }
    publish(db, &copy);
    return 0;
}

int pfs_db_save_floor(struct pfs_db *db, const struct pfs_db_record *r, uint32_t id, uint64_t lsn)
{
    struct pfs_db_record next = *r;
    int err;

    if (!(next.floors = calloc(r->n_floors + 1, sizeof(*r->floors))))
        return pfs_fail(PFS_ENOMEM, "out of memory");
    next.n_floors = 0;
    for (size_t i = 0; i < r->n_floors; i++)
        if (r->floors[i].id != id)
            next.floors[next.n_floors++] = r->floors[i];
    next.floors[next.n_floors++] = (struct pfs_db_floor){id, lsn};
    err = pfs_db_save(db, &next);
    free(next.floors);
    return err;
}

int pfs_db_save_expiry(struct pfs_db *db, uint64_t expires_ns)
{
    struct pfs_db_record r = db->record;

    r.expires_ns = expires_ns;
    return pfs_db_save(db, &r);
}

int pfs_db_save_stage(struct pfs_db *db, enum pfs_db_stage stage, const char *error)
{
    struct pfs_db_record r = db->record;

    r.stage = stage;
    r.error = error;
    return pfs_db_save(db, &r);
}

int pfs_db_erase(struct pfs_db *db)
{
    struct pfs_io *io = db->all->state;
    struct pfs_db_record none;
    int err = io->ops->unlink(io, pfs_path("%s/%s" SUFFIX, dir_of(&db->record), db->role).s);

    pfs_db_record_init(&none);
    if (!err || err == PFS_ENOENT)
        err = io->ops->sync_dir(io, dir_of(&db->record));
    if (!err)
        publish(db, &none);
    return err;
}

bool pfs_db_exists(const struct pfs_db *db)
{
    return db->record.stage != PFS_DB_UNRECORDED && db->record.stage != PFS_DB_GONE;
}

int pfs_db_fail_again(int err, struct pfs_path why)
{
    char *rest = why.s;
    const char *title = strsep(&rest, "\n");

    return rest ? pfs_fail_lines(err, title, rest) : pfs_fail(err, "%s", title);
}

/* --- names ------------------------------------------------------------------------------------ */

int pfs_db_new_role(char role[PFS_DB_ROLE_BYTES])
{
    unsigned char bytes[(PFS_DB_ROLE_BYTES - sizeof(PFS_DB_ROLE_PREFIX)) / 2];
    const int err = random_bytes(bytes, sizeof(bytes));

    if (!err)
        pfs_hex_encode(bytes, sizeof(bytes), stpcpy(role, PFS_DB_ROLE_PREFIX));
    return err;
}

const char *pfs_db_login_role(const struct pfs_db *db)
{
    return *db->record.login ? db->record.login : db->role;
}

struct pfs_path pfs_db_password(const struct pfs_db *db)
{
    return pfs_db_derive(
        db->all->secret, sizeof(db->all->secret),
        pfs_path("%s %u", pfs_db_login_role(db), (unsigned)db->record.rotations).s);
}

struct pfs_path pfs_db_mask_key(const struct pfs_db *db)
{
    return pfs_db_derive(db->all->secret, sizeof(db->all->secret),
                         pfs_path("%s mask", pfs_db_login_role(db)).s);
}

struct pfs_path pfs_db_url(const struct pfs_db *db, const char *host, const char *role,
                           const char *password, const char *database)
{
    const char *query = db->all->config.url_query;
    const bool brackets = strchr(host, ':') && *host != '[';
    const struct pfs_path user =
        role ? pfs_path("%s.%s", db->role, pfs_url_part(role).s) : pfs_path("%s", db->role);

    return pfs_path("postgresql://%s%s%s@%s%s%s:%u/%s%s%s", user.s, *password ? ":" : "", password,
                    brackets ? "[" : "", host, brackets ? "]" : "", db->all->config.port,
                    pfs_url_part(database).s, query ? "?" : "", query ? query : "");
}

/* Replace `from` in the first len bytes. A result that is too long is empty. */
static struct pfs_path replace(const char *text, size_t len, const char *from, const char *to)
{
    struct pfs_path out = {""};
    const char *end = text + len, *at;

    for (; (at = strstr(text, from)) && at < end; text = at + strlen(from))
        if (!*(out = pfs_path("%s%.*s%s", out.s, (int)(at - text), text, to)).s)
            return out;
    return pfs_path("%s%s", out.s, text);
}

struct pfs_path pfs_db_encode(const char *name)
{
    return replace(name, strcspn(name, "@"), "/", SLASH);
}

struct pfs_path pfs_db_decode(const char *branch)
{
    return replace(branch, strcspn(branch, "@"), SLASH, "/");
}
