#include "tools/dev/dev_address.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/beneath.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/notice.h"
#include "net/address.h"
#include "pg/policy/listening.h"

#define FIRST_PORT 15500 /* apart from those of servers, and below those that clients get */
#define PORTS      500
#define IDLE_NS    (15 * 60 * PFS_NS_PER_S)
#define WAIT_S     60 /* for its process to begin or end */

json_t *dev_address(const struct dev_project *p)
{
    return json_object_get(json_object_get(p->state, "addresses"), p->worktree);
}

static struct pfs_path join(const char *host, const json_t *address)
{
    return pfs_path(strchr(host, ':') ? "[%s]:%u" : "%s:%u", host,
                    (unsigned)pfs_json_uint(address, "port"));
}

struct pfs_path dev_address_text(const json_t *address)
{
    return join(pfs_json_string(address, "host"), address);
}

bool dev_address_is_wildcard(const json_t *address)
{
    const char *host = pfs_json_string(address, "host");

    return strcmp(host, "*") == 0 || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

struct pfs_path dev_address_lock(const char *worktree)
{
    return pfs_path("address-%s", worktree);
}

/* --- all projects ----------------------------------------------------------------------------- */

typedef int address_cb(void *ctx, const char *dir, const char *worktree, const json_t *address);

/* Goes on after an error, and returns the last one. */
static int each_address(address_cb *cb, void *ctx)
{
    glob_t found = {0};
    int last = 0;

    (void)glob(pfs_path("%s/*/project.json", dev_projects_dir().s).s, GLOB_PERIOD, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *dir = dirname(found.gl_pathv[i]), *worktree;
        json_t *state, *address;

        if (dev_state_read(dir, &state))
            continue;
        json_object_foreach(json_object_get(state, "addresses"), worktree, address) {
            const int err = cb(ctx, dir, worktree, address);

            last = err ? err : last;
        }
        json_decref(state);
    }
    globfree(&found);
    return last;
}

static int note_port(void *is_promised, const char *dir, const char *worktree,
                     const json_t *address)
{
    const uint64_t i = pfs_json_uint(address, "port") - FIRST_PORT;

    (void)dir, (void)worktree;
    if (i < PORTS)
        ((bool *)is_promised)[i] = true;
    return 0;
}

/* A port is in some .env, so it stays its worktree's while nothing listens there. */
static int choose_port(const struct dev_project *p, json_t *address)
{
    const uint64_t start = pfs_checksum(p->git.dir.s, strlen(p->git.dir.s)) % PORTS;
    bool is_promised[PORTS] = {false};

    (void)each_address(note_port, is_promised);
    for (unsigned n = 0; n < PORTS; n++) {
        const unsigned i = (unsigned)((start + n) % PORTS);

        if (!is_promised[i] && !pfs_pg_port_is_bound(FIRST_PORT + i)) {
            pfs_json_set_uint(address, "port", FIRST_PORT + i);
            return 0;
        }
    }
    return pfs_fail(PFS_EBUSY, "no port from %d on is free: give --listen PORT", FIRST_PORT);
}

/* --- its process ------------------------------------------------------------------------------ */

static int wait_until_served(const char *project_dir, const char *lock, pid_t pid, const char *log)
{
    const uint64_t deadline_ns = pfs_mono_ns() + WAIT_S * PFS_NS_PER_S;

    while (!dev_lock_holder(project_dir, lock)) {
        if (pfs_child_has_ended(pid) || pfs_mono_ns() > deadline_ns)
            return pfs_fail(PFS_EIO, "the address isn't served: see %s", log);
        pfs_pg_pause();
    }
    return 0;
}

/* It must not keep our output open: a shell waits for the end of $(pagefs dev up). */
int dev_address_start(const char *project_dir, const char *worktree, const json_t *address)
{
    const struct pfs_path lock = dev_address_lock(worktree);
    const struct pfs_path log = pfs_path("%s/%s.log", project_dir, lock.s);
    struct pfs_child child = {.args = PFS_ARGS("pagefs", "dev", "up", "--serve"),
                              .program = PFS_SELF,
                              .dir = pfs_json_string(address, "dir"),
                              .in = PFS_CHILD_NULL,
                              .group = PFS_CHILD_OWN_SESSION};
    int err;

    if (dev_lock_holder(project_dir, lock.s))
        return 0;
    err = pfs_address_listen(dev_address_text(address).s, &child.fourth);
    if (err)
        return pfs_context(err,
                           "the address of %s can't be used (`pagefs dev up --listen` gives "
                           "it another one)",
                           child.dir);
    child.out = child.err = open(log.s, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600);
    err = child.out < 0 ? pfs_fail_errno(errno, "%s", log.s) : pfs_child_start(&child);
    pfs_close_quietly(child.out);
    close(child.fourth);
    return err ? err : wait_until_served(project_dir, lock.s, child.pid, log.s);
}

static int start_if_there(void *unused, const char *dir, const char *worktree,
                          const json_t *address)
{
    const int err = access(pfs_json_string(address, "dir"), F_OK) == 0
                        ? dev_address_start(dir, worktree, address)
                        : 0;

    (void)unused;
    if (err)
        pfs_notice("%s", pfs_err_message());
    return err;
}

int dev_address_start_all(void)
{
    const int err = each_address(start_if_there, NULL);

    return err ? pfs_fail(err, "not all addresses are served") : 0;
}

static int stop(const struct dev_project *p, const char *worktree)
{
    const uint64_t deadline_ns = pfs_mono_ns() + WAIT_S * PFS_NS_PER_S;
    const struct pfs_path lock = dev_address_lock(worktree);
    const pid_t pid = dev_lock_holder(p->dir.s, lock.s);

    if (pid > 0)
        (void)kill(pid, SIGTERM);
    while (dev_lock_holder(p->dir.s, lock.s)) {
        if (pid < 0 || pfs_mono_ns() > deadline_ns)
            return pfs_fail(PFS_EBUSY, "the process that holds %s/%s.lock doesn't end", p->dir.s,
                            lock.s);
        pfs_pg_pause();
    }
    return 0;
}

int dev_address_stop_all(const struct dev_project *p)
{
    const json_t *unused;
    const char *worktree;
    int err = 0;

    json_object_foreach(json_object_get(p->state, "addresses"), worktree, unused) {
        if (!err)
            err = stop(p, worktree);
    }
    return err;
}

/* --- its record ------------------------------------------------------------------------------- */

static int set_listen(json_t *address, const char *listen)
{
    const bool is_port = !listen[strspn(listen, "0123456789")];
    const bool has_port = strchr(listen, ':') && listen[strlen(listen) - 1] != ']';
    const struct pfs_path whole =
        is_port    ? pfs_path("[%s]:%s", pfs_json_string(address, "host"), listen)
        : has_port ? pfs_path("%s", listen)
                   : pfs_path("%s:%u", listen, (unsigned)pfs_json_uint(address, "port"));
    char host[PFS_HOST_MAX], port[8];

    if (pfs_address_split(whole.s, host, port) || atoi(port) < 1 || atoi(port) > UINT16_MAX)
        return pfs_fail(PFS_EINVAL, "--listen %s: must be HOST, PORT or HOST:PORT", listen);
    pfs_json_set_text(address, "host", host);
    pfs_json_set_uint(address, "port", (uint64_t)atoi(port));
    return 0;
}

static int set_place(const struct dev_project *p, json_t *address)
{
    struct pfs_path top = pfs_git_line(PFS_ARGS("rev-parse", "--show-toplevel"));

    if (!p->git.found)
        top = pfs_path("%.*s", (int)(strlen(p->git.dir.s) - strlen("/.git")), p->git.dir.s);
    if (!*top.s)
        return pfs_fail(PFS_EINVAL, "an address belongs to a worktree: run this in one");
    if (json_object_set_new(address, "dir", json_string(top.s)) ||
        json_object_set_new(address, "git_dir", json_string(p->git.dir.s)))
        return pfs_fail(PFS_EINVAL, "the worktree's path isn't UTF-8: rename it");
    return 0;
}

static int make_new(const struct dev_project *p, json_t *address)
{
    struct pfs_pg_password secret;
    const int err = pfs_pg_password_make(&secret);

    if (err)
        return err;
    pfs_json_set_text(address, "secret", secret.s);
    pfs_json_set_text(address, "host", DEV_HOST);
    pfs_json_set_uint(address, "idle_ns", IDLE_NS);
    return choose_port(p, address);
}

/* Its old process may have the port, so that ends first. */
static int replace(struct dev_project *p, json_t *address)
{
    int fd, err = stop(p, p->worktree);

    if (!err)
        err = pfs_address_listen(dev_address_text(address).s, &fd);
    if (!err) {
        close(fd);
        json_object_set(dev_section(p->state, "addresses"), p->worktree, address);
        return dev_project_save(p);
    }
    const struct pfs_error why = pfs_err_save();

    if (dev_address(p))
        (void)!dev_address_start(p->dir.s, p->worktree, dev_address(p));
    return pfs_err_restore(err, &why);
}

int dev_address_set(struct dev_project *p, const char *listen, uint64_t idle_ns)
{
    const json_t *old = dev_address(p);
    json_t *address = old ? json_deep_copy(old) : json_object();
    int err = old ? 0 : make_new(p, address);

    if (!err)
        err = set_place(p, address);
    if (!err && listen)
        err = set_listen(address, listen);
    if (idle_ns)
        pfs_json_set_uint(address, "idle_ns", idle_ns);
    if (!err && !json_equal(address, old))
        err = replace(p, address);
    json_decref(address);
    return err;
}

int dev_address_url(struct dev_project *p, struct dev_database *db)
{
    json_t *address = dev_address(p);
    const char *host =
        dev_address_is_wildcard(address) ? DEV_HOST : pfs_json_string(address, "host");
    struct pfs_pg_password password;
    int err = dev_login_by_socket(&db->at, db->role.s);

    pfs_json_set_bool(dev_section(address, "roles"), db->role.s, true);
    snprintf(password.s, sizeof(password.s), "%s", pfs_json_string(address, "secret"));
    if (!err)
        err = pfs_pg_password_mix(&password, db->role.s);
    if (!err)
        err = dev_project_save(p);
    db->url = dev_url(db, password.s, join(host, address).s);
    return err ? err : dev_address_start(p->dir.s, p->worktree, address);
}
