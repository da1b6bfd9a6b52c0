#include "consensus/client/move_progress.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/json.h"
#include "consensus/client/report.h"
#include "wal/branch_id.h"

void pfs_move_progress_members(const struct pfs_move_progress *p, struct pfs_members *out)
{
    *out = p->to;
    for (unsigned i = 0; i < p->from.n && out->n < PFS_MEMBERS_MAX; i++)
        if (!pfs_members_at(out, p->from.at[i].address) &&
            !pfs_members_have(out, p->from.at[i].node))
            out->at[out->n++] = p->from.at[i];
}

static unsigned count_joining(const struct pfs_move_progress *p)
{
    unsigned n = 0;

    for (unsigned i = 0; i < p->to.n; i++)
        n += !pfs_members_have(&p->from, p->to.at[i].node);
    return n;
}

static pfs_lsn lsn_of(const json_t *branch, const char *field)
{
    pfs_lsn lsn;

    return pfs_lsn_parse(pfs_json_string(branch, field), &lsn) ? 0 : lsn;
}

struct pfs_branch_move *pfs_move_progress_of(struct pfs_move_progress *p, uint32_t branch)
{
    struct pfs_branch_move *b = &p->branches[pfs_branch_slot(branch)];

    assert(branch < p->limit);
    if (b->id != branch)
        *b = (struct pfs_branch_move){.id = branch};
    return b;
}

/* What one safekeeper says about one branch. */
struct said {
    struct pfs_peer_id node;
    const json_t *branch;
    struct pfs_config config;
};

typedef void step_fn(const struct pfs_move_progress *p, struct pfs_branch_move *b,
                     const struct said *said);

static void each_branch(struct pfs_move_progress *p, const struct pfs_reports *reports,
                        const uint8_t uuid[16], step_fn *step)
{
    struct said said;
    size_t k;

    for (unsigned i = 0; i < reports->n; i++) {
        const struct pfs_report *report = &reports->at[i];
        const json_t *list = json_object_get(pfs_report_volume(report, uuid), "branches");

        if (!pfs_report_is_from_member(report))
            continue;
        said.node = report->expected;
        json_array_foreach(list, k, said.branch) {
            const uint64_t id = pfs_json_uint(said.branch, "branch");

            if (id < p->limit && id >= p->branches[pfs_branch_slot((uint32_t)id)].id &&
                pfs_report_read_config(json_object_get(said.branch, "config"), &said.config) == 0)
                step(p, pfs_move_progress_of(p, (uint32_t)id), &said);
        }
    }
}

static int compare(const struct pfs_config *config, const struct pfs_move_seen *s)
{
    return pfs_config_cmp(config->term, config->generation, s->config_term, s->generation);
}

static void find_newest(const struct pfs_move_progress *p, struct pfs_branch_move *b,
                        const struct said *said)
{
    struct pfs_move_seen *s = &b->seen;

    s->term = pfs_max64(s->term, pfs_json_uint(said->branch, "term"));
    s->first = pfs_max64(s->first, lsn_of(said->branch, "first"));
    s->commit = pfs_max64(s->commit, lsn_of(said->branch, "commit"));
    if (compare(&said->config, s) <= 0)
        return;
    s->config_term = said->config.term;
    s->generation = said->config.generation;
    s->is_joint = pfs_config_joint(&said->config);
    s->is_final = !s->is_joint && pfs_members_same(&said->config.now, &p->to);
}

static uint64_t lack_of(const struct pfs_branch_move *b, pfs_lsn flush)
{
    return b->goal - pfs_min64(b->goal, pfs_max64(flush, b->seen.first));
}

static void count(const struct pfs_move_progress *p, struct pfs_branch_move *b,
                  const struct said *said)
{
    struct pfs_move_seen *s = &b->seen;
    const bool in_term = pfs_json_uint(said->branch, "term") == s->term;
    const bool has = s->is_final && compare(&said->config, s) == 0;
    const uint64_t heard_ms = pfs_json_uint(said->branch, "heard_ms");
    const pfs_lsn flush = lsn_of(said->branch, "flush");

    /* A safekeeper that is no longer a member isn't told when the writer leaves. */
    if (in_term && compare(&said->config, s) == 0 && pfs_config_has(&said->config, said->node) &&
        pfs_json_bool(said->branch, "connected") && (!s->writer || heard_ms < s->heard_ms)) {
        s->writer = pfs_json_string(said->branch, "writer");
        s->heard_ms = heard_ms;
    }
    if (!pfs_members_have(&p->to, said->node))
        return;
    s->have += has;
    if (pfs_members_have(&p->from, said->node))
        return;
    s->joined += has && flush >= b->goal;
    s->feeds |= in_term;
    s->lack_bytes -= lack_of(b, 0) - lack_of(b, flush);
}

int pfs_move_progress_update(struct pfs_move_progress *p, const struct pfs_reports *reports,
                             const uint8_t uuid[16], uint32_t limit)
{
    const unsigned joining = count_joining(p);
    const uint32_t n = (uint32_t)pfs_min64(limit, PFS_BRANCH_SLOTS);

    if (n > p->n) {
        struct pfs_branch_move *all = realloc(p->branches, n * sizeof(*all));

        if (!all)
            return pfs_fail(PFS_ENOMEM, "out of memory");
        memset(all + p->n, 0, (n - p->n) * sizeof(*all));
        p->branches = all;
        p->n = n;
    }
    p->limit = limit;
    for (struct pfs_branch_move *b = p->branches; b < p->branches + p->n; b++) {
        b->lacked = b->seen.lack_bytes;
        b->seen = (struct pfs_move_seen){0};
    }
    each_branch(p, reports, uuid, find_newest);
    for (struct pfs_branch_move *b = p->branches; b < p->branches + p->n; b++) {
        if (!b->goal)
            b->goal = b->seen.commit;
        b->seen.lack_bytes = joining * lack_of(b, 0);
    }
    each_branch(p, reports, uuid, count);
    return 0;
}

bool pfs_move_progress_done(struct pfs_move_progress *p, uint32_t branch)
{
    const struct pfs_move_seen *s = &pfs_move_progress_of(p, branch)->seen;

    return s->have > p->to.n / 2 && s->joined == count_joining(p);
}

void pfs_move_progress_release(struct pfs_move_progress *p)
{
    free(p->branches);
    p->branches = NULL;
    p->n = p->limit = 0;
}
