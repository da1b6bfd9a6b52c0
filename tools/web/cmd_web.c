/* pagefs web: serves the page in tools/web/static/ and the gateway's HTTP API for one volume,
 * without databases. */
#include <errno.h>
#include <openssl/rand.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/cmd.h"
#include "apps/cli/target.h"
#include "apps/dev/dev_checkout.h"
#include "base/cancel.h"
#include "base/notice.h"
#include "net/address.h"
#include "net/http_server.h"
#include "tools/web/web_files.h"
#include "tools/web/web_operations.h"

#define TOKEN_MIN 16

struct web {
    const char *volume, *listen;
    struct pfs_path token;
    bool shows_rows, shows_project;
};

/* The URL and queries give away more than rows, so other machines get them only on request. */
static int open_project(struct web *w)
{
    const char *branch = NULL;

    if (!dev_checkout_has_volume(w->volume))
        return 0;
    w->shows_rows |= pfs_address_is_loopback(w->listen);
    w->shows_project = w->shows_rows;
    if (!w->shows_project)
        pfs_notice("on this address, the page has the database's URL and queries only with --rows");
    return cmd_target_complete(w->volume, (struct cmd_target){.point = &branch});
}

static int make_token(struct web *w, const char *given)
{
    unsigned long long bits[2];

    if (!given && RAND_bytes((unsigned char *)bits, sizeof(bits)) != 1)
        return pfs_fail(PFS_EIO, "can't get random numbers for a token");
    w->token = given ? pfs_path("%s", given) : pfs_path("%016llx%016llx", bits[0], bits[1]);
    if (strlen(w->token.s) < TOKEN_MIN)
        return pfs_fail(PFS_EINVAL, "PAGEFS_WEB_TOKEN must have at least %d characters", TOKEN_MIN);
    return 0;
}

static int serve(struct web *w)
{
    const char *given = getenv("PAGEFS_WEB_TOKEN");
    const struct pfs_http_api_config config = {.address = w->listen,
                                               .files = web_files,
                                               .operations =
                                                   web_operations(w->shows_rows, w->shows_project),
                                               .volume = w->volume,
                                               .secret = w->token.s};
    struct pfs_http_api *api;
    sigset_t ends;
    int signal, err;

    if (!freopen("/dev/null", "r", stdin)) /* questions about times aren't for this terminal */
        return pfs_fail_errno(errno, "/dev/null");
    /* Adding a variable later would move the environment, while other threads read it. */
    if (setenv("TZ", ":/etc/localtime", 0))
        return pfs_fail_errno(errno, "TZ");
    pfs_cancel_signal_set(&ends);
    pthread_sigmask(SIG_BLOCK, &ends, NULL);
    if ((err = make_token(w, given)) || (err = pfs_http_api_start(&config, &api)))
        return err;
    printf("http://%s/#%s\n", pfs_http_api_address(api), given ? "$PAGEFS_WEB_TOKEN" : w->token.s);
    fflush(stdout);
    sigwait(&ends, &signal);
    pfs_http_api_stop(api);
    return 0;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    struct web w = {.listen = "127.0.0.1:8432"};
    bool answers = false, insecure = false;
    const struct pfs_option options[] = {
        CMD_VOLUME(&w.volume),
        {"listen", 'l', "HOST:PORT", "default: 127.0.0.1:8432", .text = &w.listen},
        {"insecure", 0, NULL, "listen beyond loopback, although there is no TLS",
         .flag = &insecure},
        {"rows", 0, NULL,
         "show changed rows and allow queries; the token can then read every table",
         .flag = &w.shows_rows},
        {"answer", .flag = &answers},
        {0},
    };
    const int code = cmd_options_and_volume(cmd, argc, argv, options, &w.volume);

    if (code >= 0)
        return code;
    if (answers)
        return web_answer_parent(argv, w.volume);
    if (pfs_address_check_plain(w.listen, insecure) || open_project(&w) || serve(&w))
        return cmd_fail(argv, CMD_FAILED);
    return CMD_OK;
}

const struct cmd cmd_web = {
    .name = "web",
    .summary = "show databases, branches and history in a browser",
    .usage = "[VOLUME] [--listen HOST:PORT]",
    .help = "Serve a page with the branches, large transactions and DDL on a time axis,\n"
            "servers, sizes, lags and latencies, until interrupted. The address that is\n"
            "printed has a token; whoever knows it can create, reset and delete branches and\n"
            "snapshots, and list files and tables, with your permissions. The token is new\n"
            "each time, or $PAGEFS_WEB_TOKEN. There is no TLS: from other machines, use\n"
            "ssh -L or a proxy.\n"
            "In a repository with `pagefs dev`, the page opens on the checked-out database,\n"
            "with its URL, its tables, and read-only queries at any moment.\n",
    .exit_codes = "0 stopped by a signal, 1 it can't listen, 2 wrong usage",
    .takes_url = true,
    .run = run,
};
