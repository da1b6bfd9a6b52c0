#include "tests/lib/sknodes.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/io.h"
#include "tests/lib/held_port.h"

static void must(int err)
{
    if (err) {
        fprintf(stderr, "%s\n", pfs_err_message());
        abort();
    }
}

static void remove_below(const char *top, const char *name)
{
    struct pfs_io *io;
    int err;

    must(pfs_io_posix_create(top, &io));
    err = pfs_io_remove_tree(io, name);
    if (err != PFS_ENOENT)
        must(err);
    io->ops->destroy(io);
}

void sknodes_begin(struct sknodes *nodes)
{
    const char *tmp = getenv("TMPDIR");

    memset(nodes, 0, sizeof(*nodes));
    snprintf(nodes->top, sizeof(nodes->top), "%s/pagefs-sk.XXXXXX", tmp ? tmp : "/tmp");
    if (!mkdtemp(nodes->top))
        abort();
    for (unsigned id = 1; id <= SKNODES_MAX; id++) {
        struct sknode *n = &nodes->at[id];

        snprintf(n->dir, sizeof(n->dir), "%s/%u", nodes->top, id);
        n->port_fd = hold_port(n->address);
        n->config = (struct pfs_safekeeper_config){
            .data_dir = n->dir, .id = id, .listen = n->address, .keep_all = true};
    }
}

void sknodes_end(struct sknodes *nodes)
{
    char *name;

    for (unsigned id = 1; id <= SKNODES_MAX; id++) {
        if (nodes->at[id].sk)
            sknode_stop(nodes, id);
        close(nodes->at[id].port_fd);
    }
    name = strrchr(nodes->top, '/');
    *name = '\0';
    remove_below(nodes->top[0] ? nodes->top : "/", name + 1);
}

static void *run(void *ctx)
{
    struct sknode *n = ctx;

    n->result = pfs_safekeeper_run(n->sk);
    return NULL;
}

void sknode_start(struct sknodes *nodes, unsigned id)
{
    struct sknode *n = &nodes->at[id];

    must(pfs_safekeeper_create(&n->config, &n->sk));
    if (pthread_create(&n->thread, NULL, run, n) != 0)
        abort();
}

void sknode_stop(struct sknodes *nodes, unsigned id)
{
    struct sknode *n = &nodes->at[id];

    pfs_safekeeper_stop(n->sk);
    pthread_join(n->thread, NULL);
    must(n->result);
    pfs_safekeeper_destroy(n->sk);
    n->sk = NULL;
}

int sknode_try(struct sknodes *nodes, unsigned id)
{
    struct pfs_safekeeper *sk;
    int err = pfs_safekeeper_create(&nodes->at[id].config, &sk);

    if (!err)
        pfs_safekeeper_destroy(sk);
    return err;
}

void sknode_wipe(struct sknodes *nodes, unsigned id)
{
    char name[16];

    snprintf(name, sizeof(name), "%u", id);
    remove_below(nodes->top, name);
}

/* --- what it tells ---------------------------------------------------------------------------- */

json_t *sknode_report(struct sknodes *nodes, unsigned id)
{
    static const uint8_t any[16];
    json_t *doc;
    char *text;

    must(pfs_conn_ask_report(nodes->at[id].address, nodes->tls, any, 60000, &text));
    doc = json_loads(text, 0, NULL);
    assert(doc);
    free(text);
    return doc;
}

json_t *sknode_branch(json_t *report, uint32_t branch)
{
    json_t *list =
        json_object_get(json_array_get(json_object_get(report, "volumes"), 0), "branches");
    json_t *b;
    size_t i;

    json_array_foreach(list, i, b)
        if (json_integer_value(json_object_get(b, "branch")) == branch)
            return b;
    return NULL;
}

pfs_lsn sknode_lsn(json_t *branch, const char *field)
{
    pfs_lsn lsn = 0;

    must(pfs_lsn_parse(json_string_value(json_object_get(branch, field)), &lsn));
    return lsn;
}

double sknode_metric(struct sknodes *nodes, unsigned id, const char *name)
{
    char *text = pfs_safekeeper_metrics(nodes->at[id].sk), *line;
    double value = -1;
    size_t len = strlen(name);

    for (line = text; line; line = strchr(line, '\n'), line = line ? line + 1 : NULL)
        if (strncmp(line, name, len) == 0 && line[len] == ' ')
            value = strtod(line + len, NULL);
    free(text);
    return value;
}

/* --- writers ---------------------------------------------------------------------------------- */

void sknodes_until(bool (*cond)(struct skwriter *w, void *ctx), void *ctx, ...)
{
    uint64_t end = pfs_mono_ns() + 60 * PFS_NS_PER_S;
    struct skwriter *writers[8] = {NULL};
    va_list args;
    int n = 0;

    va_start(args, ctx);
    while (n < 7 && (writers[n] = va_arg(args, struct skwriter *)))
        n++;
    va_end(args);
    while (!cond(writers[0], ctx)) {
        for (int i = 0; i < n; i++)
            skwriter_turn(writers[i]);
        if (pfs_mono_ns() > end) {
            const struct pfs_proposer *p = &writers[0]->core;

            fprintf(stderr, "nothing comes of it: %s, term %lu, written %s, commit %s %s\n",
                    pfs_proposer_phase_name(p->phase), (unsigned long)p->term,
                    pfs_lsn_print(p->written).s, pfs_lsn_print(p->commit).s, p->why ? p->why : "");
            for (int i = 0; i < SKWRITER_LINKS; i++)
                if (writers[0]->links[i].conn)
                    fprintf(stderr, "  %s: %d %s\n", writers[0]->links[i].address,
                            (int)pfs_conn_state(writers[0]->links[i].conn),
                            pfs_conn_why(writers[0]->links[i].conn));
            abort();
        }
    }
}

struct wanted_metric {
    struct sknodes *nodes;
    unsigned id;
    const char *name;
    double least, most;
};

static bool has_metric(struct skwriter *w, void *ctx)
{
    const struct wanted_metric *m = ctx;
    const double value = sknode_metric(m->nodes, m->id, m->name);

    (void)w;
    return value >= m->least && value <= m->most;
}

void sknode_until_metric(struct sknodes *nodes, unsigned id, struct skwriter *w, const char *name,
                         double least, double most)
{
    struct wanted_metric m = {nodes, id, name, least, most};

    sknodes_until(has_metric, &m, w, NULL);
}

bool sk_connected(struct skwriter *w, void *ctx)
{
    (void)ctx;
    return skwriter_connected(w);
}

bool sk_leads(struct skwriter *w, void *ctx)
{
    (void)ctx;
    return skwriter_leads(w);
}

bool sk_committed(struct skwriter *w, void *ctx)
{
    (void)ctx;
    return skwriter_committed(w);
}

struct skwriter *sknodes_writer(struct sknodes *nodes, const uint8_t uuid[16], uint32_t branch,
                                unsigned first, unsigned last)
{
    struct skwriter *w = skwriter_create(uuid, branch, nodes->tls);

    for (unsigned id = first; id <= last; id++)
        skwriter_connect(w, nodes->at[id].address);
    sknodes_until(sk_connected, NULL, w, NULL);
    return w;
}

struct readiness {
    struct pfs_safekeeper *sk;
    const char *text;
};

static bool has_readiness(struct skwriter *w, void *ctx)
{
    const struct readiness *r = ctx;
    const char *why = pfs_safekeeper_why_unready(r->sk);

    (void)w;
    return r->text ? why && strstr(why, r->text) : !why;
}

void sknode_until_unready(struct sknodes *nodes, unsigned id, struct skwriter *w, const char *text)
{
    sknodes_until(has_readiness, &(struct readiness){nodes->at[id].sk, text}, w, NULL);
}
