#include "apps/dev/address/dev_address.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "apps/dev/address/dev_image.h"
#include "base/beneath.h"
#include "base/checksum.h"
#include "base/clock.h"
#include "base/json_fields.h"
#include "base/notice.h"
#include "net/address.h"
#include "pg/cluster/run_tool.h"
#include "pg/policy/listening.h"

#define FIRST_PORT 15500 /* apart from those of servers, and below those that clients get */
#define PORTS      500
#define IDLE_NS    (15 * 60 * PFS_NS_PER_S)
#define WAIT_S     60 /* for its process to begin or end */

struct pfs_dev_address *dev_address(const struct dev_project *p)
{
    return pfs_dev_address_find(&p->state, p->worktree);
}

static struct pfs_path join(const char *host, const struct pfs_dev_address *address)
{
    return pfs_path(strchr(host, ':') ? "[%s]:%u" : "%s:%u", host, (unsigned)address->port);
}

struct pfs_path dev_address_text(const struct pfs_dev_address *address)
{
    return join(address->host, address);
}

bool dev_address_is_wildcard(const struct pfs_dev_address *address)
{
    const char *host = address->host;

    return strcmp(host, "*") == 0 || strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

const char *dev_address_host(const struct pfs_dev_address *address)
{
    return dev_address_is_wildcard(address) ? DEV_HOST : address->host;
}

struct pfs_path dev_address_for_clients(const struct dev_project *p)
{
    const struct pfs_dev_address *address = dev_address(p);

    return address ? join(dev_address_host(address), address) : (struct pfs_path){""};
}

int dev_address_password(const struct pfs_dev_address *address, const char *role,
                         struct pfs_pg_password *out)
{
    PFS_SET_TEXT(out->s, address->secret);
    return pfs_pg_password_mix(out, role);
}

struct pfs_path dev_address_lock(const char *worktree)
{
    return pfs_path("address-%s", worktree);
}

/* --- all projects ----------------------------------------------------------------------------- */

typedef int address_cb(void *ctx, const char *dir, const struct pfs_dev_address *address);

/* Goes on after an error, and returns the last one. */
static int each_address(address_cb *cb, void *ctx)
{
    const struct pfs_path pattern = pfs_path("%s/*/" PFS_DEV_STATE_FILE, dev_projects_dir().s);
    glob_t found = {0};
    int last = 0;

    (void)glob(pattern.s, GLOB_PERIOD, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *dir = dirname(found.gl_pathv[i]);
        struct pfs_dev_state state;

        if (pfs_dev_state_read(dir, &state)) /* that project's own commands report it */
            continue;
        for (size_t k = 0; k < state.n_addresses; k++) {
            const int err = cb(ctx, dir, &state.addresses[k]);

            last = err ? err : last;
        }
        pfs_dev_state_release(&state);
    }
    globfree(&found);
    return last;
}

static int note_port(void *is_reserved, const char *dir, const struct pfs_dev_address *address)
{
    const uint64_t i = address->port - FIRST_PORT;

    (void)dir;
    if (i < PORTS)
        ((bool *)is_reserved)[i] = true;
    return 0;
}

/* A port stays reserved even while nothing listens on it, since some .env file has it. */
static int choose_port(const struct dev_project *p, struct pfs_dev_address *address)
{
    const uint64_t start = pfs_checksum(p->git.dir.s, strlen(p->git.dir.s)) % PORTS;
    bool is_reserved[PORTS] = {false};

    (void)each_address(note_port, is_reserved);
    for (unsigned n = 0; n < PORTS; n++) {
        const unsigned i = (unsigned)((start + n) % PORTS);

        if (!is_reserved[i] && !pfs_pg_port_is_bound(FIRST_PORT + i)) {
            address->port = FIRST_PORT + i;
            return 0;
        }
    }
    return pfs_fail(PFS_EBUSY, "no port from %d on is free: give --listen PORT", FIRST_PORT);
}

struct rivals {
    const struct pfs_dev_address *of;
    struct pfs_text_list worktrees;
};

static int note_rival(void *ctx, const char *dir, const struct pfs_dev_address *address)
{
    struct rivals *r = ctx;

    (void)dir;
    if (address->port != r->of->port || strcmp(address->dir, r->of->dir) == 0)
        return 0;
    return strcmp(address->host, r->of->host) == 0 ? pfs_text_list_add(&r->worktrees, address->dir)
                                                   : 0;
}

struct pfs_text_list dev_address_rivals(const struct pfs_dev_address *address)
{
    struct rivals r = {.of = address};

    (void)each_address(note_rival, &r);
    return r.worktrees;
}

/* --- its process ------------------------------------------------------------------------------ */

static int listen_at(const struct pfs_dev_address *address, int *fd)
{
    const int err = pfs_address_listen(dev_address_text(address).s, fd);

    if (!err)
        return 0;
    const struct pfs_error why = pfs_err_save();
    struct pfs_text_list rivals = dev_address_rivals(address);

    for (size_t i = 0; i < rivals.n; i++)
        pfs_notice("%s has this port, too: run `pagefs dev stop` there", rivals.items[i]);
    pfs_text_list_release(&rivals);
    return pfs_err_restore(err, &why);
}

/* Restarting it would disconnect its clients, so that is left to the user. */
static void warn_if_outdated(pid_t pid)
{
    struct stat ours, its;

    if (stat("/proc/self/exe", &ours) != 0 || stat(pfs_path("/proc/%d/exe", (int)pid).s, &its) != 0)
        return;
    if (ours.st_dev != its.st_dev || ours.st_ino != its.st_ino)
        pfs_notice("warning: another installation of pagefs still serves this address: run "
                   "`pagefs dev stop && pagefs dev up`");
}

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
int dev_address_start(const char *project_dir, const struct pfs_dev_address *address)
{
    const struct pfs_path lock = dev_address_lock(address->worktree);
    const struct pfs_path log = pfs_path("%s/%s.log", project_dir, lock.s);
    struct pfs_child child = {.args = PFS_ARGS("pagefs", "dev", "up", "--serve"),
                              .program = PFS_SELF,
                              .dir = address->dir,
                              .in = PFS_CHILD_NULL,
                              .group = PFS_CHILD_OWN_SESSION};
    const pid_t serving = dev_lock_holder(project_dir, lock.s);
    int err;

    if (serving) {
        warn_if_outdated(serving);
        return 0;
    }
    err = listen_at(address, &child.fourth);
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

static int start_if_there(void *unused, const char *dir, const struct pfs_dev_address *address)
{
    const int err = access(address->dir, F_OK) == 0 ? dev_address_start(dir, address) : 0;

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

int dev_address_stop(const struct dev_project *p, const char *worktree)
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

int dev_stop_all(const struct dev_project *p)
{
    int err = 0;

    /* These first, or a client could start a server again. */
    for (size_t i = 0; !err && i < p->state.n_addresses; i++)
        err = dev_address_stop(p, p->state.addresses[i].worktree);
    for (size_t i = 0; !err && i < p->catalog.n_branches; i++)
        err = dev_server_stop(p, p->catalog.branches[i].name);
    if (!err && dev_is_loading(p))
        return pfs_fail(PFS_EBUSY, "the volume stays mounted: `pagefs dev init` is loading a dump");
    return err ? err : pfs_pg_run_tool(NULL, PFS_ARGS(PFS_SELF, "umount", p->mount.s));
}

/* --- its record ------------------------------------------------------------------------------- */

/* Complete --listen with what the address has. For one at 127.0.0.1:15500:
 *
 *     6000         127.0.0.1:6000
 *     172.17.0.1   172.17.0.1:15500
 *     [::1]        [::1]:15500
 *     [::1]:6000   [::1]:6000 */
static struct pfs_path complete_listen(const struct pfs_dev_address *address, const char *listen)
{
    const bool is_port = !listen[strspn(listen, "0123456789")];
    const bool has_port = strchr(listen, ':') && listen[strlen(listen) - 1] != ']';

    if (is_port)
        return pfs_path("[%s]:%s", address->host, listen);
    return has_port ? pfs_path("%s", listen) : pfs_path("%s:%u", listen, (unsigned)address->port);
}

static int set_listen(struct pfs_dev_address *address, const char *listen)
{
    char host[PFS_HOST_MAX], port[8];
    const int err = pfs_address_split(complete_listen(address, listen).s, host, port);

    if (err || atoi(port) < 1 || atoi(port) > UINT16_MAX)
        return pfs_fail(PFS_EINVAL, "--listen %s: must be HOST, PORT or HOST:PORT", listen);
    PFS_SET_TEXT(address->host, host);
    address->port = (uint64_t)atoi(port);
    return 0;
}

static int set_place(const struct dev_project *p, struct pfs_dev_address *address)
{
    const struct pfs_path top = dev_worktree_top(p);

    if (!*top.s)
        return pfs_fail(PFS_EINVAL, "an address belongs to a worktree: run this in one");
    if (!pfs_dev_state_can_store(top.s) || !pfs_dev_state_can_store(p->git.dir.s))
        return pfs_fail(PFS_EINVAL, "the worktree's path isn't UTF-8: rename it");
    PFS_SET_TEXT(address->dir, top.s);
    PFS_SET_TEXT(address->git_dir, p->git.dir.s);
    return 0;
}

static int make_new(const struct dev_project *p, struct pfs_dev_address *address)
{
    struct pfs_pg_password secret;
    const int err = pfs_pg_password_make(&secret);

    if (err)
        return err;
    PFS_SET_TEXT(address->worktree, p->worktree);
    PFS_SET_TEXT(address->secret, secret.s);
    PFS_SET_TEXT(address->host, DEV_HOST);
    address->idle_ns = IDLE_NS;
    return choose_port(p, address);
}

static bool has_same_settings(const struct pfs_dev_address *a, const struct pfs_dev_address *b)
{
    return strcmp(a->host, b->host) == 0 && a->insecure == b->insecure && a->port == b->port &&
           a->idle_ns == b->idle_ns && strcmp(a->dir, b->dir) == 0 &&
           strcmp(a->git_dir, b->git_dir) == 0;
}

static int check_can_listen(const struct pfs_dev_address *address)
{
    int fd;
    const int err = listen_at(address, &fd);

    if (!err)
        close(fd);
    return err;
}

/* The old process may have the port, so it ends first. If the new address doesn't work, the old one
 * is served again. */
static int replace(struct dev_project *p, const struct pfs_dev_address *address)
{
    int err = dev_address_stop(p, p->worktree);

    if (!err)
        err = check_can_listen(address);
    if (!err)
        err = pfs_dev_address_put(&p->state, address);
    if (!err)
        return dev_project_save(p);
    const struct pfs_error why = pfs_err_save();

    if (dev_address(p))
        (void)!dev_address_start(p->dir.s, dev_address(p));
    return pfs_err_restore(err, &why);
}

/* The address of another worktree that has this port; or NULL. */
static const struct pfs_dev_address *sibling_at(const struct dev_project *p, uint64_t port)
{
    for (size_t i = 0; i < p->state.n_addresses; i++) {
        const struct pfs_dev_address *other = &p->state.addresses[i];

        if (other->port == port && strcmp(other->worktree, p->worktree) != 0)
            return other;
    }
    return NULL;
}

/* All worktrees have the file, and the first to ask gets its port. */
static void take_described(const struct dev_project *p, uint64_t port,
                           struct pfs_dev_address *address)
{
    if (port != address->described_port && !sibling_at(p, port))
        address->port = port;
    address->described_port = port;
}

static void mention_other_port(const struct dev_project *p, const struct pfs_dev_entry *port,
                               const struct pfs_dev_address *address)
{
    const struct pfs_dev_address *sibling = sibling_at(p, address->described_port);

    if (sibling)
        pfs_notice("%s: port %s leads to the worktree %s, so this one has %u: give its application "
                   "the URL below",
                   port->where, port->value, sibling->dir, (unsigned)address->port);
    else
        pfs_notice("%s: this worktree keeps port %u; `pagefs dev up --listen %s` changes that",
                   port->where, (unsigned)address->port, port->value);
}

int dev_address_set(struct dev_project *p, const struct pfs_dev_entry *port, const char *listen,
                    bool insecure, uint64_t idle_ns)
{
    const struct pfs_dev_address *old = dev_address(p);
    struct pfs_dev_address address = {0};
    int err = 0;

    if (old)
        address = *old;
    else
        err = make_new(p, &address);
    if (!err)
        err = set_place(p, &address);
    if (port)
        take_described(p, (uint64_t)atoi(port->value), &address);
    if (!err && listen)
        err = set_listen(&address, listen);
    if (err)
        return err;
    if (listen || insecure)
        address.insecure = insecure;
    if (idle_ns)
        address.idle_ns = idle_ns;
    if (port && address.port != address.described_port)
        mention_other_port(p, port, &address);
    if (old && has_same_settings(old, &address)) /* its clients stay connected */
        return pfs_dev_address_put(&p->state, &address);
    if (old && !listen && old->port != address.port)
        pfs_notice("the address leaves port %u: replace that URL where you have it",
                   (unsigned)old->port);
    err = replace(p, &address);
    if (err && port && address.port == address.described_port)
        pfs_context(err,
                    "%s: port %s can't be used (stop the program that has it, or run `pagefs dev "
                    "up --listen PORT`)",
                    port->where, port->value);
    return err;
}

int dev_address_url(struct dev_project *p, struct dev_database *db)
{
    struct pfs_dev_address *address = dev_address(p);
    struct pfs_pg_password password;
    int err;

    assert(address);
    err = pfs_text_list_add_once(&address->roles, db->role.s);
    if (!err)
        err = dev_login_by_socket(&db->at, db->role.s);
    if (!err)
        err = dev_address_password(address, db->role.s, &password);
    if (!err)
        err = dev_image_write_passfile(address, &db->at);
    if (!err)
        err = dev_project_save(p);
    if (err)
        return err;
    db->url = dev_url(db, db->has_described_password ? db->password.s : password.s,
                      join(dev_address_host(address), address).s);
    return dev_address_start(p->dir.s, address);
}
