/* Gathers the clusters' roles and the tuning hints for `pagefs status`. Reading a mount's files or
 * querying a server can block indefinitely, and a thread that waits for a mount keeps its process
 * from exiting. So a child process does the inspection, and nobody waits for the child to exit. */
#include "apps/servers/tuning_hint.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/advice.h"
#include "apps/cli/target.h"
#include "base/clock.h"
#include "base/detach.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/locate.h"
#include "pg/policy/keep_warm.h"
#include "pg/policy/tune_cluster.h"
#include "pg/process/role_of_data.h"

#define PATIENCE_MS 2000

/* --- in the child ----------------------------------------------------------------------------- */

struct inspection {
    struct pfs_pg_place place;
    const json_t *status, *branch;
    struct pfs_path root;
    bool is_for_terminal;
};

static struct pfs_path command(const struct inspection *l, const char *relative)
{
    return pfs_path("pagefs pg tune %s%s%s -V %s",
                    pfs_shell_word(pfs_json_string(l->branch, "name")).s, *relative ? " -D " : "",
                    *relative ? pfs_shell_word(relative).s : "",
                    pfs_shell_word(pfs_json_string(l->status, "mountpoint")).s);
}

static void print_role(const struct inspection *l, const char *relative)
{
    const char *name = pfs_json_string(l->branch, "name");
    const struct pfs_path cluster = pfs_path(
        "%s%s%s", l->is_for_terminal ? cmd_spelled(name).s : name, *relative ? "/" : "", relative);
    enum pfs_pg_instance_role role;

    if (pfs_pg_data_role(pfs_path("%s/%s", l->root.s, relative).s, &role))
        return;
    printf("\ncluster    %s is %s\n", pfs_shown(cluster.s),
           role == PFS_PG_ORIGINAL ? "the original" : "a copy");
    if (role == PFS_PG_COPY && pfs_json_bool(l->branch, "default") &&
        !json_object_get(l->status, "follower"))
        cmd_advise(stdout,
                   "           if it replaces its original: pagefs pg start %s --original\n",
                   pfs_shown(pfs_shell_word(name).s));
    fflush(stdout);
}

/* A cluster that this user can't look at is left out. */
static int inspect_cluster(void *ctx, const char *relative)
{
    const struct inspection *l = ctx;
    const char *name = pfs_json_string(l->branch, "name");
    const bool is_default = pfs_json_bool(l->branch, "default");
    const struct pfs_pg_options o = {.pgdata = relative};
    struct pfs_pg_tune t;
    const json_t *one;
    unsigned slow;
    size_t i;

    print_role(l, relative);
    if (pfs_pg_version_is_unknown(l->root.s, relative)) {
        printf("\nLIMITED    on %s: %s\n", name, pfs_err_message());
        fflush(stdout);
    }
    pfs_pg_server_inspect(pfs_path("%s/%s", l->root.s, relative).s, &t.server);
    if ((!is_default && !t.server.pid) ||
        pfs_pg_tune_inspect(&l->place, l->status, name, &o, NULL, &t))
        return 0;
    json_array_foreach(t.settings, i, one) {
        if (strcmp(pfs_json_string(one, "state"), "unsafe") != 0)
            continue;
        printf("\nUNSAFE     %s is off on %s: %s\n", pfs_json_string(one, "name"), name,
               pfs_shown(pfs_json_string(one, "reason")));
        printf("           %s --apply\n", pfs_shown(command(l, relative).s));
    }
    slow = is_default ? pfs_pg_tune_count(&t, "slow") : 0;
    if (slow)
        printf("\npostgres   %u setting%s would make it faster: %s\n", slow, slow == 1 ? "" : "s",
               pfs_shown(command(l, relative).s));
    if (pfs_pg_warm_backend(&t.cluster, &t.server) ||
        (pfs_exists(t.cluster.data, PFS_PG_FOLLOWER_MARK) &&
         pfs_exists(t.cluster.data, "standby.signal") && pfs_pg_warm_limit(&t.cluster, name)))
        printf("\npostgres   branch %s is kept warm\n", name);
    fflush(stdout);
    pfs_pg_tune_release(&t);
    return 0;
}

/* Inspecting a branch counts as using it: the branch stays open and, on a served volume, is
 * unavailable to other machines. A branch with a server has open files, and is in use anyway. */
static bool is_worth_inspecting(const json_t *status, const json_t *branch)
{
    return pfs_json_uint(json_object_get(branch, "tree"), "open_handles") > 0 ||
           (pfs_json_bool(branch, "default") && !json_object_get(status, "pageservers"));
}

/* The status lists the open branches. Asking for the list of all would open each of them. */
static void inspect_branches(const json_t *status, bool is_for_terminal)
{
    const json_t *open = json_object_get(status, "branches");
    struct inspection l = {.status = status,
                           .place.list = json_pack("{s:O}", "branches", open),
                           .is_for_terminal = is_for_terminal};

    if (pfs_find_volume(pfs_json_string(status, "volume"), &l.place.volume) == 0 &&
        !pfs_pg_place_is_elsewhere(&l.place) && pfs_find_mount(l.place.volume, &l.place.mount) == 0)
        for (size_t i = 0; (l.branch = json_array_get(open, i)); i++)
            if (is_worth_inspecting(status, l.branch) &&
                pfs_pg_place_root(&l.place, pfs_json_string(l.branch, "name"), &l.root) == 0)
                (void)!pfs_pg_cluster_each(l.root.s, NULL, inspect_cluster, &l);
    pfs_pg_place_close(&l.place);
}

/* It must not hold our streams or our directory: a reader of the streams would wait for it. Nor our
 * terminal, since it may run programs as the owner of a cluster. */
static _Noreturn void run_child(const json_t *status, int out, bool is_for_terminal)
{
    if (dup2(out, STDOUT_FILENO) >= 0) {
        close(out);
        inspect_branches(status, is_for_terminal);
    }
    _exit(0);
}

/* --- in the parent ---------------------------------------------------------------------------- */

/* With these problems the mount's files don't answer. */
static bool is_waiting(const json_t *status)
{
    const json_t *problem;
    size_t i;

    json_array_foreach(json_object_get(status, "problems"), i, problem) {
        const char *kind = pfs_json_string(problem, "kind");

        if (!strcmp(kind, "quorum") || !strcmp(kind, "pageserver") || !strcmp(kind, "store"))
            return true;
    }
    return false;
}

/* Print what the child says. False: it hasn't finished in time. */
static bool pass_on(int fd)
{
    const uint64_t until_ms = pfs_mono_ms() + PATIENCE_MS;
    char text[4096];

    for (uint64_t now_ms; (now_ms = pfs_mono_ms()) < until_ms;) {
        ssize_t n;

        if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, (int)(until_ms - now_ms)) <= 0)
            continue;
        n = read(fd, text, sizeof(text));
        if (n <= 0)
            return true;
        fwrite(text, 1, (size_t)n, stdout);
    }
    return false;
}

void cmd_tuning_hint(const json_t *status)
{
    const bool is_for_terminal = isatty(STDOUT_FILENO);
    int ends[2];
    pid_t child;

    if (!pfs_json_bool(status, "mounted") || is_waiting(status) || fflush(stdout) != 0 ||
        pipe2(ends, O_CLOEXEC) != 0)
        return;
    child = pfs_detach(&(struct pfs_detach){.what = "checking the settings",
                                            .inherit = PFS_INHERIT_SIGNALS,
                                            .keep_fds = &ends[1],
                                            .n_keep_fds = 1});
    if (child == 0)
        run_child(status, ends[1], is_for_terminal);
    close(ends[1]);
    if (child > 0 && !pass_on(ends[0])) {
        kill(child, SIGKILL);
        cmd_advise(stdout,
                   "\npostgres   its settings couldn't be checked in time: see `pagefs pg tune`\n");
    }
    close(ends[0]);
}
