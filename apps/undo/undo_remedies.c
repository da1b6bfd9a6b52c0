/* Runs an undo and, if it is refused, searches for a command that works. Each attempt suggests
 * further options, or transactions to add or to leave out. The suggestions are rehearsed until a
 * rehearsal succeeds or suggests nothing new. A command is recommended only if its rehearsal
 * succeeded. */
#include <string.h>

#include "apps/undo/undo_stages.h"
#include "base/json.h"

#define REHEARSALS_MAX 8
#define TURNS_MAX      20 /* that are rehearsed; each takes as long as an undo */

struct remedy_search {
    const struct pfs_pg_undo *typed;
    struct pfs_pg_undo next; /* owns its two sets, and borrows texts from `remedies` */
    json_t *remedies;
    json_t *choices; /* those for the transactions that the user has named */
    struct pfs_undo_findings findings;
    struct pfs_xid_set follow_ups;
    bool needs_turns; /* --one-by-one */
};

/* --- options ---------------------------------------------------------------------------------- */

/* These three return whether that has changed anything. */
static bool add_word(const char **words, const char *word)
{
    size_t n = 0;

    while (words[n] && strcmp(words[n], word) != 0)
        n++;
    if (words[n] || n == PFS_PG_UNDO_TABLES_MAX)
        return false;
    words[n] = word;
    return true;
}

static bool turn_on(bool *flag)
{
    const bool was_off = flag && !*flag;

    if (was_off)
        *flag = true;
    return was_off;
}

static bool add_option(struct remedy_search *s, const char *option, const char *value)
{
    struct pfs_pg_undo *u = &s->next;
    const struct {
        const char *option, **words;
    } lists[] = {{"counter", u->counters},
                 {"absolute", u->absolute},
                 {"unrelated", u->unrelated},
                 {"reference", u->references},
                 {"fill", u->fills}};

    for (size_t i = 0; i < sizeof(lists) / sizeof(*lists); i++)
        if (strcmp(option, lists[i].option) == 0)
            return add_word(lists[i].words, value);
    if (strcmp(option, "on-conflict") == 0)
        return turn_on(pfs_pg_undo_conflict_flag(u, value));
    if (strcmp(option, "one-by-one") == 0)
        return u->n_turns && !s->follow_ups.n && !u->excepted.n && turn_on(&s->needs_turns);
    if (strcmp(option, "side-table") != 0 || u->side_table)
        return false;
    u->side_table = value;
    return true;
}

bool *pfs_pg_undo_conflict_flag(struct pfs_pg_undo *u, const char *word)
{
    return strcmp(word, "merge") == 0       ? &u->merge
           : strcmp(word, "overwrite") == 0 ? &u->overwrite
           : strcmp(word, "skip") == 0      ? &u->skip
           : strcmp(word, "keep") == 0      ? &u->keep
           : strcmp(word, "renumber") == 0  ? &u->renumber
                                            : NULL;
}

static bool add_options(struct remedy_search *s, const json_t *result)
{
    const size_t had = json_array_size(s->remedies);
    json_t *r;

    for (size_t i = 0; (r = json_array_get(json_object_get(result, "remedies"), i)); i++)
        if (add_option(s, pfs_json_string(r, "option"), pfs_json_string(r, "value")))
            json_array_append(s->remedies, r);
    if (s->next.renumber || s->next.skip) /* as in the printed command */
        s->next.batch_rows = 0;
    return json_array_size(s->remedies) > had;
}

/* --- transactions ----------------------------------------------------------------------------- */

/* Returns 1 if the verdicts give another choice of transactions, which isn't empty. */
static int choose_again(struct remedy_search *s)
{
    const struct pfs_undo_verdicts *v = &s->findings.verdicts;
    struct pfs_xid_set chosen = {0};

    if (v->staying.n + v->follow_ups.n == 0)
        return 0;
    if (v->staying.n) /* earlier ones may belong to those mistakes; the rest are found again */
        pfs_xid_set_release(&s->follow_ups);
    int err = pfs_xid_set_add_all(&s->next.excepted, &v->staying);

    if (!err)
        err = pfs_xid_set_add_all(&s->follow_ups, &v->follow_ups);
    if (!err)
        err = pfs_xid_set_add_all(&chosen, &s->typed->xids);
    if (!err)
        err = pfs_xid_set_remove(&chosen, &s->next.excepted);
    if (err || chosen.n == 0) {
        pfs_xid_set_release(&chosen);
        return err;
    }
    pfs_xid_set_release(&s->next.xids);
    s->next.xids = chosen;
    err = pfs_xid_set_add_all(&s->next.xids, &s->follow_ups);
    return err ? err : 1;
}

/* The transactions that are in one set but not in the other, as a list; NULL if there are none. */
static int list_difference(const struct pfs_xid_set *in, const struct pfs_xid_set *not_in,
                           json_t **out)
{
    struct pfs_xid_set xids = {0};
    int err = pfs_xid_set_add_all(&xids, in);

    if (!err)
        err = pfs_xid_set_remove(&xids, not_in);
    *out = !err && xids.n ? pfs_undo_xid_list(&xids) : NULL;
    pfs_xid_set_release(&xids);
    return err;
}

/* Follow-ups are a remedy. But whether a mistake may stay is for the user to say, even if the
 * rehearsal has succeeded. */
static int report_transactions(struct remedy_search *s, json_t *result)
{
    json_t *with = NULL, *except = NULL;
    int err = list_difference(&s->next.xids, &s->typed->xids, &with);

    if (!err)
        err = list_difference(&s->typed->xids, &s->next.xids, &except);
    if (except) {
        json_t *choice =
            json_pack("{s:s+++, s:s++}", "options", "--except ", json_string_value(except),
                      with ? " --with " : "", with ? json_string_value(with) : "", "meaning",
                      "leaves the mistakes in place that later work has built on",
                      with ? ", and takes the others' follow-ups back" : "",
                      pfs_json_bool(result, "rehearsed") ? " (rehearsed)" : "");

        json_array_insert_new(s->choices, 0, choice);
        json_object_set(result, "choices", s->choices);
        pfs_json_set_bool(result, "rehearsed", false);
    } else if (with) {
        json_array_append_new(s->remedies, json_pack("{s:s,s:O}", "option", "with", "value", with));
    }
    json_decref(with);
    json_decref(except);
    return err;
}

/* --- the search ------------------------------------------------------------------------------- */

static void forget_verdicts(struct remedy_search *s)
{
    pfs_xid_set_release(&s->findings.verdicts.staying);
    pfs_xid_set_release(&s->findings.verdicts.follow_ups);
}

/* Beside a recommendation, the choices that go row by row aren't offered. */
static json_t *whole_choices(const json_t *choices)
{
    json_t *out = json_array(), *c;

    for (size_t i = 0; (c = json_array_get(choices, i)); i++)
        if (!strstr(pfs_json_string(c, "options"), "--on-conflict"))
            json_array_append(out, c);
    return out;
}

/* The user has to answer what has stopped the last rehearsal. */
static void report_dead_end(json_t *result, json_t *last, const char *why)
{
    json_t *doubts = json_object_get(last, "doubts"), *choices = json_object_get(last, "choices");

    json_object_set(result, "doubts", doubts);
    json_object_set(result, "choices", choices);
    if (json_array_size(doubts) + json_array_size(choices) == 0)
        json_array_append_new(
            json_object_get(result, "notes"),
            pfs_json_text(
                pfs_path("a rehearsal with the options for that has failed, too: %s", why).s));
}

/* A batch knows nothing of the rows in others, so dependents are only found without batches. */
static bool drop_batches(struct remedy_search *s, const json_t *last)
{
    const bool is_about_rows = json_array_size(json_object_get(last, "conflicts")) ||
                               json_array_size(json_object_get(last, "doubts"));

    if (!s->next.batch_rows || !is_about_rows || s->findings.was_live)
        return false;
    s->next.batch_rows = 0;
    return true;
}

/* A throwaway branch can't stand in for the source of a logical follower. */
static bool can_rehearse(const struct remedy_search *s)
{
    return !s->needs_turns || (s->next.n_turns <= TURNS_MAX && !s->findings.is_logical);
}

static void mention_turns(json_t *result)
{
    json_array_append_new(json_object_get(result, "notes"),
                          json_string("--apply --one-by-one may work, but can't be rehearsed here, "
                                      "and may stop at any transaction"));
}

static int rehearse_remedies(struct remedy_search *s, json_t *result)
{
    json_t *last = json_incref(result);
    struct pfs_path why = {""};
    int refusal = PFS_ECHANGED, found = 0;

    for (unsigned n = 0; n < REHEARSALS_MAX && refusal && refusal != PFS_ECANCELED; n++) {
        const bool has_options = add_options(s, last) || drop_batches(s, last);

        found = has_options ? 1 : choose_again(s);
        if (found <= 0 || !can_rehearse(s))
            break;
        if (!has_options && json_array_size(s->choices) == 0)
            json_array_extend(s->choices, json_object_get(last, "choices"));
        json_decref(last);
        last = json_object();
        forget_verdicts(s);
        refusal = s->needs_turns ? pfs_undo_rehearse_turns(&s->next, &s->findings, last)
                                 : pfs_undo_attempt(&s->next, &s->findings, last);
        why = pfs_path("%s", refusal ? pfs_err_message() : "");
    }
    pfs_json_set_bool(result, "rehearsed", !refusal);
    pfs_json_set_bool(result, "unbatched", !refusal && s->next.batch_rows != s->typed->batch_rows);
    if (!can_rehearse(s))
        mention_turns(result);
    else if (!refusal)
        json_object_set_new(result, "choices", whole_choices(s->choices));
    else if (last != result)
        report_dead_end(result, last, why.s);
    json_decref(last);
    return found < 0 ? found : 0;
}

/* Replace the result's remedies with all that were found. */
static int search(struct remedy_search *s, json_t *result)
{
    int err = pfs_xid_set_add_all(&s->next.xids, &s->typed->xids);

    if (!err)
        err = pfs_xid_set_add_all(&s->next.excepted, &s->typed->excepted);
    if (!err)
        err = rehearse_remedies(s, result);
    if (!err)
        err = report_transactions(s, result);
    json_object_set(result, "remedies", s->remedies);
    return err;
}

int pfs_pg_undo(const struct pfs_pg_undo *u, json_t *result)
{
    struct remedy_search s = {
        .typed = u, .next = *u, .remedies = json_array(), .choices = json_array()};
    int err = pfs_undo_attempt(u, &s.findings, result);

    s.next.xids = s.next.excepted = (struct pfs_xid_set){0};
    s.next.script = NULL;
    s.next.dry_run = true;
    if (err && err != PFS_ECANCELED && err != PFS_EUNKNOWN) {
        const struct pfs_path why = pfs_path("%s", pfs_err_message());

        if (search(&s, result))
            pfs_json_set_bool(result, "rehearsed", false);
        if (strcmp(why.s, pfs_err_message()) != 0)
            err = pfs_fail(err, "%s", why.s);
    }
    forget_verdicts(&s);
    pfs_xid_set_release(&s.follow_ups);
    pfs_xid_set_release(&s.next.xids);
    pfs_xid_set_release(&s.next.excepted);
    json_decref(s.remedies);
    json_decref(s.choices);
    return err;
}
