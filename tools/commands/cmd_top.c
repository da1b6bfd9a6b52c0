/* pagefs top: shows what a mount or pageserver does, from the difference of two statuses. */
#include <curses.h>
#include <locale.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "apps/cli/cmd.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "fs/client/client.h"
#include "fs/node/latency.h"
#include "tools/commands/status_print.h"

#define EVERY_MS 1000
#define ASK_S    5

/* The same part of two statuses. */
struct pair {
    const json_t *now, *before;
    double seconds; /* between them */
};

static struct pair part(struct pair p, const char *field)
{
    return (struct pair){json_object_get(p.now, field), json_object_get(p.before, field),
                         p.seconds};
}

/* Element i of a list, and the earlier one with the same `key`. */
static struct pair element(struct pair list, size_t i, const char *key)
{
    struct pair p = {json_array_get(list.now, i), NULL, list.seconds};

    for (size_t k = 0; k < json_array_size(list.before); k++)
        if (json_equal(json_object_get(json_array_get(list.before, k), key),
                       json_object_get(p.now, key)))
            p.before = json_array_get(list.before, k);
    return p;
}

/* Counters begin anew with a new process. */
static double growth(const json_t *now, const json_t *before)
{
    const json_int_t a = json_integer_value(before), b = json_integer_value(now);

    return (double)(b >= a ? b - a : b);
}

static double rate(struct pair p, const char *field)
{
    return growth(json_object_get(p.now, field), json_object_get(p.before, field)) / p.seconds;
}

static struct pfs_text bytes_of(struct pair p, const char *field)
{
    return pfs_bytes(pfs_json_uint(p.now, field));
}

/* --- one frame -------------------------------------------------------------------------------- */

static void put_latency(FILE *f, struct pair op)
{
    const struct pair buckets = part(op, "buckets");
    double upto[PFS_LATENCY_BUCKETS], n = 0;
    unsigned p99 = 0;

    for (unsigned i = 0; i < PFS_LATENCY_BUCKETS; i++)
        upto[i] = n += growth(json_array_get(buckets.now, i), json_array_get(buckets.before, i));
    while (p99 < PFS_LATENCY_BUCKETS - 1 && upto[p99] < 0.99 * n)
        p99++;
    fprintf(f, "%-20s %10.0f", pfs_json_string(op.now, "op"), n / op.seconds);
    if (n > 0)
        fprintf(f, " %8.3f ms %8.3f ms", rate(op, "sum_ns") * op.seconds / n / 1e6,
                (double)(PFS_LATENCY_FIRST_US << p99) / 1e3);
    fputc('\n', f);
}

static void put_branch(FILE *f, struct pair branch)
{
    const struct pair s = part(branch, "store");

    fprintf(f, "%-20.20s %10.0f %11s %11.0f %11s %11s\n",
            pfs_shown(pfs_json_string(branch.now, "name")), rate(s, "commits"),
            pfs_bytes((uint64_t)rate(s, "payload_bytes")).s, rate(s, "syncs"),
            bytes_of(s, "layer_bytes").s, bytes_of(s, "disk_room").s);
}

static void put_safekeeper(FILE *f, struct pair sk)
{
    fprintf(f, "%-20.20s %10s %11s %11s\n", pfs_shown(pfs_json_string(sk.now, "address")),
            pfs_json_string(sk.now, "state"), pfs_bytes((uint64_t)rate(sk, "sent_bytes")).s,
            bytes_of(sk, "lag_bytes").s);
}

static void put_pageserver(FILE *f, struct pair ps)
{
    fprintf(f, "%-20.20s %10.0f\n", pfs_shown(pfs_json_string(ps.now, "address")),
            rate(ps, "calls"));
}

static void put_followed(FILE *f, struct pair branch)
{
    fprintf(f, "%-20.20s %10s %11s\n", pfs_shown(pfs_json_string(branch.now, "name")),
            pfs_bytes(branch.before ? (uint64_t)rate(branch, "applied_bytes") : 0).s,
            bytes_of(branch, "lag_bytes").s);
}

static void put_list(FILE *f, struct pair list, const char *key, void (*put)(FILE *, struct pair),
                     const char *titles)
{
    if (json_array_size(list.now) > 0)
        fprintf(f, "\n%s\n", titles);
    for (size_t i = 0; i < json_array_size(list.now); i++)
        put(f, element(list, i, key));
}

static void put_frame(FILE *f, struct pair p)
{
    const struct pair home = part(p, "home"), served = part(p, "pageserver");

    fprintf(f, "%s: up %s, %s of memory\n", pfs_shown(pfs_json_string(p.now, "volume")),
            pfs_rough_span(pfs_json_uint(p.now, "uptime_s") * PFS_NS_PER_S).s,
            bytes_of(part(p, "memory"), "rss_bytes").s);
    cmd_status_print_problems(f, p.now);
    if (home.now)
        fprintf(
            f, "object storage: %s to be sent; sends %s/s, fetches %s/s\n",
            bytes_of(home, "lag_bytes").s,
            pfs_bytes((uint64_t)(rate(home, "layer_bytes_sent") + rate(home, "journal_bytes_sent")))
                .s,
            pfs_bytes((uint64_t)rate(home, "fetched_bytes")).s);
    if (served.now)
        fprintf(f, "serves %.0f calls/s, %s/s\n", rate(served, "calls"),
                pfs_bytes((uint64_t)rate(served, "sent_bytes")).s);
    put_list(f, part(p, "latency"), "op", put_latency,
             "REQUESTS               A SECOND        MEAN  99 % UNDER");
    put_list(f, part(part(p, "replication"), "safekeepers"), "address", put_safekeeper,
             "SAFEKEEPER                STATE      SENT/S      BEHIND");
    put_list(f, part(p, "pageservers"), "address", put_pageserver,
             "PAGESERVER              CALLS/S");
    put_list(f, part(p, "branches"), "id", put_branch,
             "BRANCH                RECORDS/S   WRITTEN/S     SYNCS/S      LAYERS        ROOM");
    put_list(f, part(p, "followed"), "id", put_followed,
             "BRANCH                APPLIED/S      BEHIND");
}

/* --- the terminal ----------------------------------------------------------------------------- */

/* A line after an empty one is a heading. p.now NULL: show the last error instead. */
static void draw(struct pair p)
{
    char *text = NULL, *rest, *line;
    bool heading = false;
    size_t len;
    FILE *f = open_memstream(&text, &len);

    if (!f)
        return;
    if (p.now)
        put_frame(f, p);
    else
        fputs(pfs_err_message(), f);
    fclose(f);
    erase();
    for (rest = text; getcury(stdscr) < LINES - 1 && (line = strsep(&rest, "\n")) != NULL;
         heading = !*line) {
        attrset(heading ? A_REVERSE : strncmp(line, "PROBLEM", 7) == 0 ? A_BOLD : A_NORMAL);
        printw("%s\n", line);
    }
    attrset(A_NORMAL);
    mvaddstr(LINES - 1, 0, "q: quit");
    refresh();
    free(text);
}

/* Returns false if the user has had enough. */
static bool wait_for_next(bool live)
{
    struct pollfd hangup = {.fd = live ? STDIN_FILENO : -1};

    return poll(&hangup, 1, live ? 0 : EVERY_MS) <= 0 && (!live || getch() != 'q');
}

static int show(struct pfs_client *client)
{
    json_t *before, *now;
    int err = pfs_client_call_op(client, "status", ASK_S, &before);
    uint64_t before_ns = pfs_mono_ns();
    SCREEN *live;

    if (err)
        return err;
    setlocale(LC_CTYPE, "");
    live = isatty(STDIN_FILENO) && isatty(STDOUT_FILENO) ? newterm(NULL, stdout, stdin) : NULL;
    if (live) {
        cbreak();
        noecho();
        timeout(EVERY_MS);
        draw((struct pair){before, before, 1});
    }
    for (bool more = true; more && wait_for_next(live); more = live) {
        struct pair p = {.before = before};

        err = pfs_client_call_op(client, "status", ASK_S, &now);
        p.now = err ? NULL : now;
        p.seconds = (double)(pfs_mono_ns() - before_ns) / 1e9;
        if (live)
            draw(p);
        else if (!err)
            put_frame(stdout, p);
        if (err)
            continue;
        json_decref(before);
        before = now;
        before_ns = pfs_mono_ns();
    }
    json_decref(before);
    if (!live)
        return err;
    endwin();
    delscreen(live);
    return 0;
}

static int run(const struct cmd *cmd, int argc, char **argv)
{
    return cmd_on_client(cmd, argc, argv, show);
}

const struct cmd cmd_top = {
    .name = "top",
    .summary = "show requests, latencies and lags, live",
    .usage = "[VOLUME]",
    .help = "Show the activity of a mount or pageserver every second, until q is pressed.\n"
            "Without a terminal, print one sample and exit.\n",
    .takes_url = true,
    .run = run,
};
