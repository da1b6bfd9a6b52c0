/* pagefs dev up: gives the worktree a fixed address, which always leads to the database of what git
 * has checked out. */

#include "apps/cli/server_options.h"
#include "apps/dev/address/dev_address.h"
#include "apps/dev/address/dev_foreground.h"
#include "apps/dev/address/dev_image.h"
#include "apps/dev/commands/cmd_dev.h"
#include "base/notice.h"
#include "net/address.h"

static void warn_if_exposed(const struct pfs_dev_address *address)
{
    if (pfs_address_is_loopback(dev_address_text(address).s))
        return;
    pfs_notice(
        "it listens on %s, %s TLS: whoever reaches that and has the password "
        "gets in. If the role is a superuser, or a member of one, it can run programs as you",
        dev_address_text(address).s, address->insecure ? "also without" : "for clients with");
    if (dev_address_is_wildcard(address))
        pfs_notice("in a container, replace " DEV_HOST " by host.docker.internal or "
                   "host.containers.internal");
}

/* Open the project. One that a file describes is created if necessary. */
static int enter(struct dev_call *c, const struct dev_gathered_spec *described)
{
    struct dev_project *p = &c->project;
    const bool creates = described->has_file && c->db.applies;
    bool has_import = true;
    int err = dev_project_open(p, creates);

    if (!err && creates) /* an import would replace one that merely can't be seen */
        err = pfs_check_exists(dev_root(p, PFS_DEV_IMPORTED).s, PFS_DEV_METADATA_FILE, &has_import);
    if (!err && !has_import)
        err = dev_import_described(p, described);
    if (!err)
        err = dev_follow_git(p);
    return err ? err : dev_check_origin(p, PFS_DEV_IMPORTED);
}

static int up(struct dev_call *c)
{
    struct dev_project *p = &c->project;
    struct dev_gathered_spec described = {0};
    int err = dev_project_find(p);

    if (!err && c->db.applies)
        err = dev_spec_of_worktree(p, &described);
    if (!err)
        err = enter(c, &described);
    if (!err)
        err = dev_address_set(p, pfs_dev_spec_find(&described.all, PFS_DEV_KEY_PORT, NULL),
                              c->listen, c->insecure, c->idle_ns);
    dev_gathered_spec_release(&described);
    if (!err)
        err = dev_call_print_url(c);
    if (err)
        return err;
    /* Its worktree may just have been removed. In our image, the published ports decide. */
    if (dev_address(p) && !dev_image_is_ours())
        warn_if_exposed(dev_address(p));
    if (c->database || c->role) /* an additional URL, not the application's usual one */
        return 0;
    return described.has_file || !c->db.applies ? 0 : dev_call_keep_names(c);
}

static int up_and_close(void *call)
{
    struct dev_call *c = call;
    const int err = dev_project_close(&c->project, up(c));

    fflush(stdout);
    return err;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct dev_call c = {.idle_ns = UINT64_MAX};
    bool all = false, in_foreground = false, is_untrusted = false, checks = false;
    const struct pfs_option options[] = {
        {"listen", 'l', "[HOST][:PORT]",
         "for a container: the bridge's address, such as 172.17.0.1, or 0.0.0.0 for all (default: "
         "127.0.0.1, and a free port)",
         .text = &c.listen},
        {"insecure", 0, NULL, "admit clients from beyond loopback without TLS, too",
         .flag = &c.insecure},
        {"idle", 'i', "SPAN", "stop a server after this long without a client (default: 15min)",
         .span = &c.idle_ns},
        CMD_URL_DATABASE(&c.database),
        CMD_URL_ROLE(&c.role),
        {"all", 'a', NULL, "after a reboot: only serve the addresses of all your projects again",
         .flag = &all},
        {"foreground", 0, NULL, "stay, log to standard error, and stop everything at a signal",
         .flag = &in_foreground},
        {"untrusted", 0, NULL, "apply no more of pagefs.conf than a client's connection would",
         .flag = &is_untrusted},
        {"check", 0, NULL, "only check that a client of the address could commit", .flag = &checks},
        CMD_JSON(&c.json),
        {0},
    };
    const int code = cmd_options_and_operands(cmd, argc, argv, options, 0, 0, NULL);

    if (code >= 0)
        return code;
    if ((all || checks) && argc > 2)
        return cmd_usage_error(
            cmd, argv, all ? "--all takes no other option" : "--check takes no other option");
    if (in_foreground && c.json)
        return cmd_usage_error(cmd, argv, "--foreground and --json exclude each other");
    if (c.idle_ns == 0)
        return cmd_usage_error(cmd, argv, "--idle must be more than 0");
    if (all)
        return dev_address_start_all() ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
    if (checks)
        return dev_health_check() ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
    c.db.applies = !is_untrusted;
    c.idle_ns = c.idle_ns == UINT64_MAX ? 0 : c.idle_ns;
    if (in_foreground)
        return dev_foreground(up_and_close, &c) ? cmd_fail(argv, CMD_FAILED) : CMD_OK;
    return dev_call_end(&c, argv, dev_encode_url, up(&c));
}

const struct cmd cmd_dev_up = {
    .name = "dev up",
    .summary = "print a URL for .env that follows the git branch",
    .usage = "[--listen HOST] [OPTION...]",
    .help = "Give this worktree an address that always leads to the database of what is\n"
            "checked out, and print its URL. A new git branch begins with the data of the\n"
            "branch that it came from. Servers start for their first client, and sleep when\n"
            "idle. The URL and its options are kept; after a reboot, run this again.\n"
            "It also applies the worktree's pagefs.conf, and with one needs no `dev init`.\n"
            "That file can run programs, as a Makefile can: see pagefs.conf(5).\n",
    .run = run,
};
