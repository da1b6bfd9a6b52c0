/* Prints the status of a volume for people. Missing JSON fields are omitted. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "apps/cli/advice.h"
#include "apps/cli/target.h"
#include "base/clock.h"
#include "base/human_text.h"
#include "base/json.h"
#include "base/path.h"
#include "base/timetext.h"
#include "fs/api/production_state.h"
#include "net/cert_expiry.h"
#include "tools/commands/status_print.h"

static const char *string(const json_t *object, const char *name)
{
    const char *s = json_string_value(json_object_get(object, name));

    return s ? pfs_shown(s) : "?";
}

static bool has(const json_t *object, const char *name)
{
    return json_object_get(object, name) != NULL;
}

static const char *plural(uint64_t n)
{
    return n == 1 ? "" : "s";
}

/* Format a duration: "3 days 4 h", "12 min 5 s". */
static struct pfs_text duration(uint64_t s)
{
    struct pfs_text text;

    if (s >= 86400)
        snprintf(text.s, sizeof(text.s), "%" PRIu64 " day%s %" PRIu64 " h", s / 86400,
                 plural(s / 86400), s / 3600 % 24);
    else if (s >= 3600)
        snprintf(text.s, sizeof(text.s), "%" PRIu64 " h %" PRIu64 " min", s / 3600, s / 60 % 60);
    else if (s >= 60)
        snprintf(text.s, sizeof(text.s), "%" PRIu64 " min %" PRIu64 " s", s / 60, s % 60);
    else
        snprintf(text.s, sizeof(text.s), "%" PRIu64 " s", s);
    return text;
}

void cmd_status_print_certificates(const json_t *j)
{
    const uint64_t now_s = pfs_wall_ns() / PFS_NS_PER_S;
    const json_t *cert;
    size_t i;

    json_array_foreach(json_object_get(j, "certificates"), i, cert) {
        const uint64_t end_s = pfs_json_uint(cert, "expires_s");

        printf("%-10s %s ",
               strcmp(pfs_json_string(cert, "kind"), "own") == 0 ? "identity" : "authority",
               string(cert, "file"));
        if (end_s <= now_s)
            printf("has EXPIRED: renew it, see pagefs-cert(8)\n");
        else if (end_s - now_s < PFS_CERT_WARN_DAYS * 86400)
            printf("EXPIRES in %s: renew it, see pagefs-cert(8)\n", duration(end_s - now_s).s);
        else
            printf("is valid until %.10s\n", pfs_time_print(end_s * PFS_NS_PER_S).s);
    }
}

static void print_mount(const json_t *j)
{
    const json_t *memory = json_object_get(j, "memory"), *home = json_object_get(j, "home");
    const json_t *supervisor = json_object_get(j, "supervisor");
    const json_t *scratch = json_object_get(j, "scratch");

    if (!pfs_json_bool(j, "mounted")) {
        if (has(home, "writer"))
            printf("mounted    elsewhere: %s writes to it\n", string(home, "writer"));
        else
            printf("mounted    no, or read-only\n");
        return;
    }
    printf("mounted    on %s%s %s\n", string(j, "mountpoint"),
           pfs_json_uint(supervisor, "restarts") ? "; the process has run for" : " for",
           duration(pfs_json_uint(j, "uptime_s")).s);
    printf("served by  process %" PRIu64 " on host %s, pagefs %s\n", pfs_json_uint(j, "pid"),
           string(j, "host"), string(j, "version"));
    if (supervisor)
        printf("supervisor process %" PRIu64 "; %" PRIu64 " restarts, %" PRIu64
               " of them after a crash\n",
               pfs_json_uint(supervisor, "pid"), pfs_json_uint(supervisor, "restarts"),
               pfs_json_uint(supervisor, "crashes"));
    printf("options    %s\n", string(j, "options"));
    if (json_is_false(json_object_get(j, "uring_built")))
        printf("io_uring   off: pagefs was built without liburing 2.3 or later\n");
    if (has(j, "log"))
        printf("log        %s\n", string(j, "log"));
    cmd_status_print_certificates(j);
    if (has(j, "priority"))
        printf("priority   %s\n", string(json_object_get(j, "priority"), "level"));
    if (has(memory, "rss_bytes"))
        printf("memory     %s, peak %s\n", pfs_bytes(pfs_json_uint(memory, "rss_bytes")).s,
               pfs_bytes(pfs_json_uint(memory, "peak_rss_bytes")).s);
    if (pfs_json_uint(scratch, "created") || pfs_json_uint(scratch, "files"))
        printf(
            "scratch    %s in %" PRIu64 " temporary files, limit %s; %" PRIu64 " writes refused\n",
            pfs_bytes(pfs_json_uint(scratch, "used_bytes")).s, pfs_json_uint(scratch, "files"),
            pfs_bytes(pfs_json_uint(scratch, "limit_bytes")).s, pfs_json_uint(scratch, "refused"));
    for (size_t i = 0; i < json_array_size(json_object_get(j, "lazy_redo")); i++) {
        const json_t *redo = json_array_get(json_object_get(j, "lazy_redo"), i);

        if (pfs_json_bool(redo, "lost"))
            printf("lazy redo  %s: interrupted; stop its server and start it again\n",
                   string(redo, "branch"));
        else if (pfs_json_uint(redo, "pages"))
            printf("lazy redo  %s: %" PRIu64 " of %" PRIu64 " pages pending\n",
                   string(redo, "branch"), pfs_json_uint(redo, "pending_pages"),
                   pfs_json_uint(redo, "pages"));
    }
}

/* Print an LSN and how far it is behind the head. */
static void print_lsn(const json_t *s, const char *name, const char *why)
{
    const uint64_t behind =
        pfs_json_uint(s, "head_bytes") - pfs_json_uint(s, pfs_path("%s_bytes", name).s);

    printf("  %-8s %-16s", name, string(s, name));
    if (behind > 0)
        printf(" %s behind the head; ", pfs_bytes(behind).s);
    printf("%s%s\n", behind > 0 ? "" : " ", why);
}

static void print_disk(const json_t *s)
{
    uint64_t layers = pfs_json_uint(s, "layers"), size = pfs_json_uint(s, "layer_bytes");

    printf("  journal  %s on disk, from LSN %s\n", pfs_bytes(pfs_json_uint(s, "journal_bytes")).s,
           string(s, "journal_start"));
    printf("  layers   %" PRIu64, layers);
    if (layers)
        printf(", %s", pfs_bytes(size).s);
    if (size)
        printf(" (%.1f times that before compression)",
               (double)pfs_json_uint(s, "layer_raw_bytes") / (double)size);
    putchar('\n');
}

/* Print what only a mount reports. */
static void print_work(const json_t *s)
{
    uint64_t hits = pfs_json_uint(s, "cache_hits"), all = hits + pfs_json_uint(s, "cache_misses");
    uint64_t n;

    printf("  memory   %" PRIu64 " memtable%s: %" PRIu64 " versions in %s; block cache %s",
           pfs_json_uint(s, "memtables"), plural(pfs_json_uint(s, "memtables")),
           pfs_json_uint(s, "memtable_versions"), pfs_bytes(pfs_json_uint(s, "memtable_bytes")).s,
           pfs_bytes(pfs_json_uint(s, "cache_bytes")).s);
    if (all)
        printf(", %.1f %% hits", 100.0 * (double)hits / (double)all);
    n = pfs_json_uint(s, "commits");
    printf("\n  commits  %" PRIu64 " record%s of %s", n, plural(n),
           pfs_bytes(pfs_json_uint(s, "payload_bytes")).s);
    n = pfs_json_uint(s, "stalls");
    if (n)
        printf("; %" PRIu64 " slowed down by flushing", n);
    printf("\n  syncs    %" PRIu64 " to disk; %" PRIu64 " more fsync calls shared one of them\n",
           pfs_json_uint(s, "syncs"), pfs_json_uint(s, "syncs_shared"));
    n = pfs_json_uint(s, "flushes");
    printf("  flushes  %" PRIu64 " memtable%s written to layers\n", n, plural(n));
}

static void print_branch(const json_t *branch, bool fenced, bool replicated)
{
    const json_t *s = json_object_get(branch, "store");
    const json_t *tree = json_object_get(branch, "tree");

    printf("\nbranch %s\n", cmd_spelled_on_terminal(string(branch, "name")).s);
    if (has(s, "parent_id"))
        printf("  fork     %-16s of branch number %" PRIu64 "; its own journal begins at %s\n",
               string(s, "fork"), pfs_json_uint(s, "parent_id"), string(s, "start"));
    printf("  head     %s\n", string(s, "head"));
    print_lsn(s, "durable",
              replicated ? "everything below is on the safekeepers"
                         : "everything below is on disk");
    print_lsn(s, "flushed", "everything below is in layers");
    print_disk(s);
    if (has(s, "commits"))
        print_work(s);
    printf("  opened   %" PRIu64 " records of the journal replayed in %" PRIu64 " ms\n",
           pfs_json_uint(s, "recovered_records"), pfs_json_uint(s, "recovery_ms"));
    if (tree)
        printf("  files    %" PRIu64 " inodes in memory, %" PRIu64 " open handles\n",
               pfs_json_uint(tree, "cached_inodes"), pfs_json_uint(tree, "open_handles"));
    if (pfs_json_bool(s, "poisoned") && !fenced)
        printf("  FAILED   a sync of the journal failed: every write fails until the volume is\n"
               "           unmounted and mounted again, which recovers what is on disk\n");
}

struct request {
    const char *name;
    uint64_t count;
};

static int by_count(const void *a, const void *b)
{
    const struct request *x = a, *y = b;

    return x->count > y->count ? -1 : x->count < y->count;
}

static void print_requests(const json_t *j)
{
    json_t *requests = json_object_get(j, "requests"), *value;
    struct request *all = calloc(json_object_size(requests) + 1, sizeof(*all));
    const char *name;
    size_t n = 0;
    int column;

    if (!all)
        return;
    json_object_foreach(requests, name, value) {
        if (json_is_integer(value) && json_integer_value(value) > 0)
            all[n++] = (struct request){name, (uint64_t)json_integer_value(value)};
    }
    qsort(all, n, sizeof(*all), by_count);
    column = n ? printf("\nrequests  ") : 0;
    for (size_t i = 0; i < n; i++) {
        if (column > 80)
            column = printf(",\n          ") - 1;
        else if (i)
            column += printf(",");
        column += printf(" %s %" PRIu64, all[i].name, all[i].count);
    }
    if (n)
        putchar('\n');
    free(all);
}

/* Report branches whose journal accepts no more records: another writer has taken over, or it
 * failed. */
static void print_lost(const json_t *replication)
{
    const json_t *branch;
    size_t i;

    json_array_foreach(json_object_get(replication, "branches"), i, branch) {
        const char *phase = string(branch, "phase");

        if (strcmp(phase, "fenced") != 0 && strcmp(phase, "lost") != 0)
            continue;
        if (pfs_json_uint(branch, "branch") == 0)
            printf("FENCED     nothing can be written here any more: %s\n", string(branch, "why"));
        else
            printf("%-10s branch id %" PRIu64 " takes no more changes: %s\n",
                   *phase == 'f' ? "FENCED" : "LOST", pfs_json_uint(branch, "branch"),
                   string(branch, "why"));
    }
}

static void print_replication(const json_t *j)
{
    const json_t *r = json_object_get(j, "replication"), *sk;
    size_t i;

    if (!r)
        return;
    printf("quorum     %s\n",
           pfs_json_bool(r, "quorum")
               ? "ok: the safekeepers have everything that fsync has acknowledged"
               : "MISSING: fsync waits until a majority of the safekeepers answers");
    print_lost(r);
    json_array_foreach(json_object_get(r, "safekeepers"), i, sk) {
        printf("  %-8" PRIu64 " %-22s %s", pfs_json_uint(sk, "id"), string(sk, "address"),
               string(sk, "state"));
        if (pfs_json_uint(sk, "lag_bytes"))
            printf(", %s behind", pfs_bytes(pfs_json_uint(sk, "lag_bytes")).s);
        printf("%s%s\n", *string(sk, "why") ? ": " : "", string(sk, "why"));
    }
}

static void print_cluster(const json_t *j)
{
    const json_t *cluster = json_object_get(j, "cluster");

    if (!cluster)
        return;
    putchar('\n');
    if (has(cluster, "error"))
        printf("NO ANSWER  about the branches' writers and lags: %s\n", string(cluster, "error"));
    else
        cmd_status_print_stages(cluster, false);
}

static const char *unmounted(const json_t *h)
{
    if (pfs_json_bool(h, "went_back"))
        return "WENT BACK: the store has lost writes that were uploaded from this directory. Mount "
               "the volume here to upload them again, or to be told why that isn't safe";
    if (pfs_json_bool(h, "lost"))
        return "LOST: another machine has taken the volume over; the last writes made here aren't "
               "part of it. The next mount here makes branches of them; elsewhere, `pagefs branch "
               "rescue DIR` does that with a copy of this directory";
    if (pfs_json_bool(h, "unused"))
        return "this directory has no writes; for a mount with its own local=DIR: pagefs status "
               "DIR";
    return pfs_json_bool(h, "settled")
               ? "everything written here has been uploaded"
               : "the last writes made here aren't uploaded yet: mount the volume here to do that";
}

/* How new the store's data is: of production, and of the copies that have more here. */
static void print_uploaded(const json_t *branches)
{
    for (size_t i = 0; i < json_array_size(branches); i++) {
        const json_t *b = json_array_get(branches, i);
        const uint64_t newest_ns = pfs_json_uint(b, "newest_s") * PFS_NS_PER_S;
        const uint64_t lag_bytes = pfs_json_uint(b, "lag_bytes");

        if (!lag_bytes && (!newest_ns || json_is_false(json_object_get(b, "production"))))
            continue;
        printf("  of %s, the store", string(b, "name"));
        if (newest_ns)
            printf(" has the writes up to %.19sZ (%s)%s", pfs_time(newest_ns).s,
                   pfs_when(newest_ns, pfs_wall_ns()).s, has(b, "lag_bytes") ? ", and" : "");
        if (lag_bytes)
            printf(" lacks the last %" PRIu64 " s (%s)", pfs_json_uint(b, "lag_seconds"),
                   pfs_bytes(lag_bytes).s);
        else if (has(b, "lag_bytes"))
            printf(" lacks nothing");
        putchar('\n');
    }
}

static void print_unsent(const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *u = json_array_get(list, i);

        if (has(u, "branch"))
            cmd_advise(stdout,
                       "UNSENT     branch %s has writes that weren't uploaded before a takeover\n"
                       "           Copy what you need, and then: pagefs branch delete %s\n",
                       string(u, "branch"), pfs_shell_word(pfs_json_string(u, "branch")).s);
        else
            cmd_advise(stdout,
                       "UNSENT     %s may have writes that the volume lacks\n"
                       "           Remove it, or make branches of them: pagefs branch rescue %s\n",
                       string(u, "directory"), pfs_shell_word(pfs_json_string(u, "directory")).s);
    }
}

static void print_home(const json_t *j)
{
    const json_t *h = json_object_get(j, "home");

    if (!h)
        return;
    printf("home       %s\n", string(h, "url"));
    if (has(h, "settled")) { /* it isn't mounted */
        cmd_advise(stdout, "  %s\n", unmounted(h));
        if (has(h, "error"))
            printf("  NO ANSWER  %s\n%s", string(h, "error"),
                   pfs_json_bool(h, "lost")
                       ? ""
                       : "  `mount -o offline` mounts it without the store, on the machine that "
                         "wrote to it last\n");
        return;
    }
    if (pfs_json_bool(h, "fenced"))
        printf("FENCED     another mount writes to the volume now; it can no longer be written "
               "here\n");
    else if (pfs_json_bool(h, "offline"))
        printf("  OFFLINE  new writes are only on this machine until the store answers: %s\n",
               string(h, "error"));
    else if (*string(h, "error"))
        printf("  BEHIND   %s: %s\n", pfs_bytes(pfs_json_uint(h, "lag_bytes")).s,
               string(h, "error"));
    else
        printf("  %s to be sent; sent: %s of layers, %s of journal\n",
               pfs_bytes(pfs_json_uint(h, "lag_bytes")).s,
               pfs_bytes(pfs_json_uint(h, "layer_bytes_sent")).s,
               pfs_bytes(pfs_json_uint(h, "journal_bytes_sent")).s);
    if (pfs_json_uint(h, "stored_bytes"))
        printf("  it holds %s, of which %s is garbage that will be removed\n",
               pfs_bytes(pfs_json_uint(h, "stored_bytes")).s,
               pfs_bytes(pfs_json_uint(h, "garbage_bytes")).s);
    printf("  requests: %" PRIu64 " PUT, %" PRIu64 " GET, %" PRIu64 " HEAD, %" PRIu64
           " LIST, %" PRIu64 " DELETE\n",
           pfs_json_uint(h, "put_requests"), pfs_json_uint(h, "get_requests"),
           pfs_json_uint(h, "head_requests"), pfs_json_uint(h, "list_requests"),
           pfs_json_uint(h, "delete_requests"));
    printf("  fetched %s in %" PRIu64 " requests; the cache holds %s of %s\n",
           pfs_bytes(pfs_json_uint(h, "fetched_bytes")).s, pfs_json_uint(h, "fetches"),
           pfs_bytes(pfs_json_uint(h, "cache_bytes")).s,
           pfs_bytes(pfs_json_uint(h, "cache_size")).s);
}

static void print_follower(const json_t *f)
{
    if (f)
        printf("follows    %s (%s), %s behind\n", string(f, "source"), string(f, "kind"),
               has(f, "lag_seconds") ? duration(pfs_json_uint(f, "lag_seconds")).s
                                     : "an unknown time");
    if (*pfs_json_string(f, "gaps_text"))
        printf("may differ %s\n", string(f, "gaps_text"));
}

/* A problem has lines of its own. */
/* Those that fail are listed as a problem. */
static void print_replicas(const json_t *replicas)
{
    if (pfs_json_uint(replicas, "unchecked") && !pfs_json_uint(replicas, "failing"))
        printf("replicas   %s\n", string(replicas, "text"));
}

static void print_production(const json_t *production)
{
    const enum pfs_production_state state = pfs_production_from_json(production).state;

    if (pfs_json_bool(production, "expected") && pfs_production_problem(state) == PFS_PROBLEM_LIMIT)
        printf("production %s\n", string(production, "text"));
}

static void print_disk_cache(const json_t *c)
{
    if (pfs_json_bool(c, "in_use"))
        printf("disk cache %s of %s; %" PRIu64 " pages were read there, %" PRIu64 " fetched\n",
               pfs_bytes(pfs_json_uint(c, "used_bytes")).s,
               pfs_bytes(pfs_json_uint(c, "size_bytes")).s, pfs_json_uint(c, "hits"),
               pfs_json_uint(c, "misses"));
    else if (c)
        printf("disk cache unused: the volume is encrypted\n");
}

#define SCARCE 16 /* warn if less than this part of the disk is left for writes */

/* Print free disk space, and if the disk is filling up, how to free some. */
static void print_free_space(const json_t *store, const char *volume, bool is_uploaded)
{
    const uint64_t available = pfs_json_uint(store, "disk_room"),
                   total = pfs_json_uint(store, "disk_total");

    printf("disk       %s free of %s\n", pfs_bytes(pfs_json_uint(store, "disk_free")).s,
           pfs_bytes(total).s);
    if (!has(store, "disk_room") || available >= total / SCARCE)
        return;
    if (available > 0)
        printf("  NEARLY FULL: files can take %s more", pfs_bytes(available).s);
    else
        printf("  FULL: writes fail%s",
               is_uploaded ? ", or wait while uploads can free space" : "");
    printf(
        "; the rest is reserved for operations that free space\n"
        "  Remove files, branches or snapshots, or other data on this disk. A retention that you\n"
        "  have set also keeps the space of removed files. To show what takes the space:\n"
        "    pagefs tree -V %s\n"
        "    pagefs retention -V %s\n",
        volume, volume);
}

void cmd_status_print_problems(FILE *f, const json_t *j)
{
    const json_t *p;
    size_t i;

    json_array_foreach(json_object_get(j, "problems"), i, p) {
        cmd_advise(f, "PROBLEM    for %s: %s\n           %s\n",
                   duration(pfs_json_uint(p, "lasts_s")).s, string(p, "text"), string(p, "advice"));
    }
}

/* The mounts at whose states collecting history has stopped. */
static void print_holders(const json_t *pageserver)
{
    const json_t *h;
    size_t i;

    json_array_foreach(json_object_get(pageserver, "holders"), i, h) {
        if (!json_is_true(json_object_get(h, "holds_back")))
            continue;
        printf("history    of %s is kept from %s on",
               cmd_spelled_on_terminal(string(h, "branch")).s, string(h, "lsn"));
        printf(" for %s\n", *string(h, "mount") ? string(h, "mount") : "a mount");
    }
}

void cmd_status_print(const json_t *j)
{
    const json_t *branches = json_object_get(j, "branches"), *first = json_array_get(branches, 0);
    const json_t *store = json_object_get(first, "store");
    const bool replicated = json_object_get(j, "replication") != NULL;
    const bool fenced = json_is_true(json_object_get(json_object_get(j, "home"), "fenced"));

    printf("volume     %s\n", string(j, "volume"));
    printf("uuid       %s\n", string(j, "uuid"));
    if (has(j, "created_s"))
        printf("created    %.19sZ\n", pfs_time(pfs_json_uint(j, "created_s") * 1000000000).s);
    printf("page size  %s\n", pfs_bytes(pfs_json_uint(j, "page_size")).s);
    print_mount(j);
    print_follower(json_object_get(j, "follower"));
    print_production(json_object_get(j, "production"));
    print_replicas(json_object_get(j, "replicas"));
    cmd_status_print_problems(stdout, j);
    print_home(j);
    print_uploaded(json_object_get(json_object_get(j, "home"), "branches"));
    print_unsent(json_object_get(j, "unsent"));
    print_replication(j);
    cmd_status_print_notes(json_object_get(j, has(j, "cluster") ? "cluster" : "replication"));
    cmd_status_print_pageservers(j);
    print_disk_cache(json_object_get(j, "disk_cache"));
    print_holders(json_object_get(j, "pageserver"));
    if (has(store, "disk_total") && !has(j, "pageservers")) /* then the disk here doesn't matter */
        print_free_space(store, pfs_shown(pfs_shell_word(pfs_json_string(j, "volume")).s),
                         has(j, "home") || has(j, "pageservers"));
    for (size_t i = 0; i < json_array_size(branches); i++)
        print_branch(json_array_get(branches, i), fenced, replicated);
    print_cluster(j);
    print_requests(j);
}
