#include "consensus/client/safekeeper_reports.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/cancel.h"
#include "base/json.h"
#include "base/uuid.h"
#include "consensus/client/report.h"
#include "consensus/link/conn.h"

#define ASK_MS      2000
#define MINORITY_MS 100

/* --- asking ----------------------------------------------------------------------------------- */

int pfs_reports_ask(const struct pfs_members *members, struct pfs_tls *tls, const uint8_t uuid[16],
                    unsigned timeout_ms, struct pfs_reports *out)
{
    return pfs_reports_ask_by(members, tls, NULL, uuid, timeout_ms, out);
}

int pfs_reports_ask_by(const struct pfs_members *members, struct pfs_tls *tls,
                       struct pfs_trunks *trunks, const uint8_t uuid[16], unsigned timeout_ms,
                       struct pfs_reports *out)
{
    const struct pfs_report_wait wait = {.timeout_ms = timeout_ms, .trunks = trunks};

    return pfs_reports_await(members, tls, uuid, &wait, out);
}

int pfs_reports_await(const struct pfs_members *members, struct pfs_tls *tls,
                      const uint8_t uuid[16], const struct pfs_report_wait *wait,
                      struct pfs_reports *out)
{
    struct pfs_report_request requests[PFS_MEMBERS_MAX] = {0};
    int err = 0;

    for (unsigned i = 0; i < members->n; i++)
        requests[i].address = members->at[i].address;
    pfs_conn_ask_reports(requests, members->n, tls, uuid, wait);
    *out = (struct pfs_reports){.n = members->n};
    for (unsigned i = 0; i < members->n; i++) {
        struct pfs_report *report = &out->at[i];
        json_error_t wrong;

        memcpy(report->address, members->at[i].address, sizeof(report->address));
        report->expected = members->at[i].node;
        snprintf(report->why, sizeof(report->why), "%s", requests[i].why);
        if (requests[i].err == PFS_ENOMEM)
            err = pfs_fail(PFS_ENOMEM, "%s", report->why);
        if (!requests[i].text)
            continue;
        report->doc = json_loads(requests[i].text, JSON_REJECT_DUPLICATES, &wrong);
        if (!report->doc)
            snprintf(report->why, sizeof(report->why), "its report isn't valid JSON: %s",
                     wrong.text);
        free(requests[i].text);
    }
    if (err)
        pfs_reports_release(out);
    return err;
}

void pfs_reports_release(struct pfs_reports *reports)
{
    for (unsigned i = 0; i < reports->n; i++)
        json_decref(reports->at[i].doc);
    reports->n = 0;
}

/* "127.0.0.1:1: connection refused; …": the members that didn't answer; "" if all did. */
static void name_missing(const struct pfs_reports *reports, char *buf, size_t size)
{
    size_t len = 0;

    buf[0] = '\0';
    for (unsigned i = 0; i < reports->n && len < size; i++)
        if (!reports->at[i].doc)
            len += (size_t)snprintf(buf + len, size - len, "%s%s: %s", len ? "; " : "",
                                    reports->at[i].address, reports->at[i].why);
}

/* --- reading ---------------------------------------------------------------------------------- */

bool pfs_report_is_from_member(const struct pfs_report *report)
{
    struct pfs_peer_id node;

    return pfs_report_node(report, &node) &&
           (report->expected.id == 0 || pfs_peer_id_same(node, report->expected));
}

static int too_few(const struct pfs_reports *reports, int err, unsigned n, unsigned of)
{
    char missing[512];

    name_missing(reports, missing, sizeof(missing));
    return pfs_fail(err, "only %u of %u answer correctly, but a majority is needed%s%s", n, of,
                    *missing ? "; missing: " : "", missing);
}

static int check_asked(const struct pfs_reports *reports, int err)
{
    unsigned n = 0;

    for (unsigned i = 0; i < reports->n; i++)
        n += pfs_report_is_from_member(&reports->at[i]);
    return n > reports->n / 2 ? 0 : too_few(reports, err, n, reports->n);
}

int pfs_reports_quorum(const struct pfs_members *members, struct pfs_tls *tls,
                       struct pfs_trunks *trunks, const uint8_t uuid[16])
{
    struct pfs_reports reports;
    int err = pfs_reports_ask_by(members, tls, trunks, uuid, ASK_MS, &reports);

    if (err)
        return err;
    err = check_asked(&reports, PFS_EBUSY);
    pfs_reports_release(&reports);
    return err;
}

static bool is_wanted(void *unused)
{
    (void)unused;
    return !pfs_canceled();
}

bool pfs_reports_newest_root(const struct pfs_members *members, struct pfs_tls *tls,
                             struct pfs_trunks *trunks, const uint8_t uuid[16], uint64_t *out)
{
    const struct pfs_report_wait wait = {
        .timeout_ms = ASK_MS, .minority_ms = MINORITY_MS, .meanwhile = is_wanted, .trunks = trunks};
    struct pfs_reports reports;
    bool most;

    *out = 0;
    if (pfs_reports_await(members, tls, uuid, &wait, &reports))
        return false;
    for (unsigned i = 0; i < reports.n; i++)
        *out = pfs_max64(*out, pfs_json_uint(pfs_report_volume(&reports.at[i], uuid), "root"));
    most = check_asked(&reports, PFS_EAGAIN) == 0;
    pfs_reports_release(&reports);
    return most;
}

bool pfs_report_node(const struct pfs_report *report, struct pfs_peer_id *out)
{
    out->id = (uint64_t)json_integer_value(json_object_get(report->doc, "id"));
    out->incarnation = strtoull(pfs_json_string(report->doc, "incarnation"), NULL, 16);
    return out->id != 0 && out->incarnation != 0;
}

const json_t *pfs_report_volume(const struct pfs_report *report, const uint8_t uuid[16])
{
    return pfs_report_find_volume(report->doc, uuid);
}

const json_t *pfs_report_branch_of(const struct pfs_report *report, const uint8_t uuid[16],
                                   uint32_t branch)
{
    return pfs_report_find_branch(pfs_report_volume(report, uuid), branch);
}

/* --- choosing a volume ------------------------------------------------------------------------ */

#define CHOICES_MAX 16

struct choices {
    unsigned n;
    uint8_t uuids[CHOICES_MAX][16];
};

/* Collect the volumes with a journal of their own: others can't be mounted. */
static void collect(const struct pfs_report *report, struct choices *c)
{
    const json_t *list = json_object_get(report->doc, "volumes");
    uint8_t uuid[16];

    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *volume = json_array_get(list, i);
        bool known = false;

        if (!pfs_report_read_uuid(volume, uuid) || !pfs_report_find_branch(volume, 0))
            continue;
        for (unsigned k = 0; k < c->n && !known; k++)
            known = memcmp(c->uuids[k], uuid, 16) == 0;
        if (!known && c->n < CHOICES_MAX)
            memcpy(c->uuids[c->n++], uuid, 16);
    }
}

int pfs_reports_choose(const struct pfs_reports *reports, bool given, uint8_t uuid[16])
{
    char names[CHOICES_MAX * 40] = "", text[37], missing[512];
    struct choices c = {0};

    for (unsigned i = 0; i < reports->n; i++)
        collect(&reports->at[i], &c);
    for (unsigned i = 0; i < c.n; i++) {
        pfs_uuid_print(c.uuids[i], text);
        snprintf(names + strlen(names), sizeof(names) - strlen(names), "%s%s", i ? ", " : "", text);
        if (given && memcmp(c.uuids[i], uuid, 16) == 0)
            return 0;
    }
    if (!given && c.n == 1) {
        memcpy(uuid, c.uuids[0], 16);
        return 0;
    }
    name_missing(reports, missing, sizeof(missing));
    if (!given && c.n > 1)
        return pfs_fail(PFS_EINVAL,
                        "the safekeepers have several volumes: %s; name one with -o "
                        "volume-uuid=UUID",
                        names);
    return pfs_fail(PFS_ENOENT, "the safekeepers have no such volume%s%s%s%s%s",
                    c.n ? ", but " : "", names, *missing ? " (not all answered: " : "", missing,
                    *missing ? ")" : "");
}

static void add_members(struct pfs_members *to, const struct pfs_members *from)
{
    for (unsigned i = 0; i < from->n && to->n < PFS_MEMBERS_MAX; i++)
        if (!pfs_members_have(to, from->at[i].node))
            to->at[to->n++] = from->at[i];
}

struct pfs_config pfs_reports_config(const struct pfs_reports *reports, const uint8_t uuid[16],
                                     uint32_t id)
{
    struct pfs_config newest = {0}, config;

    for (unsigned i = 0; i < reports->n; i++) {
        const json_t *branch = pfs_report_branch_of(&reports->at[i], uuid, id);

        if (!branch || pfs_report_read_config(json_object_get(branch, "config"), &config))
            continue;
        if (pfs_config_cmp(config.term, config.generation, newest.term, newest.generation) > 0)
            newest = config;
    }
    return newest;
}

int pfs_reports_members(const struct pfs_reports *reports, const uint8_t uuid[16],
                        struct pfs_members *out)
{
    const struct pfs_config newest = pfs_reports_config(reports, uuid, 0);

    if (newest.now.n == 0)
        return pfs_fail(PFS_ENOENT, "no safekeeper has a list of the volume's safekeepers");
    *out = (struct pfs_members){0};
    add_members(out, &newest.now);
    add_members(out, &newest.next);
    pfs_reports_locate(reports, out);
    return 0;
}

/* Look at the volume's original branch, whose journal must begin at the very first LSN. If it was
 * deleted nothing is known, and missing journal is noticed when it is needed. */
int pfs_reports_whole(const struct pfs_reports *reports, const uint8_t uuid[16])
{
    pfs_lsn first = PFS_LSN_MAX, lsn;

    for (unsigned i = 0; i < reports->n; i++) {
        const json_t *branch = pfs_report_branch_of(&reports->at[i], uuid, 1);
        const char *text = json_string_value(json_object_get(branch, "first"));

        if (text && pfs_lsn_parse(text, &lsn) == 0)
            first = pfs_min64(first, lsn);
    }
    if (first == PFS_LSN_MAX || first <= PFS_LSN_FIRST)
        return 0;
    return pfs_fail(
        PFS_ENOENT,
        "the safekeepers only have the journal of branch number 1 from LSN %s on. What was written "
        "before is only on the machine that wrote it; mount the volume there",
        pfs_lsn_print(first).s);
}

void pfs_reports_locate(const struct pfs_reports *reports, struct pfs_members *members)
{
    struct pfs_peer_id node;

    for (unsigned i = 0; i < reports->n; i++)
        for (unsigned k = 0; k < members->n; k++)
            if (pfs_report_node(&reports->at[i], &node) &&
                pfs_peer_id_same(node, members->at[k].node))
                memcpy(members->at[k].address, reports->at[i].address,
                       sizeof(members->at[k].address));
}

/* --- answers of a majority -------------------------------------------------------------------- */

static bool has_answered(const struct pfs_reports *reports, struct pfs_peer_id member)
{
    struct pfs_peer_id node;

    for (unsigned i = 0; i < reports->n; i++)
        if (pfs_report_node(&reports->at[i], &node) && pfs_peer_id_same(node, member))
            return true;
    return false;
}

static int check_set(const struct pfs_reports *reports, const struct pfs_members *set)
{
    unsigned n = 0;

    for (unsigned i = 0; i < set->n; i++)
        n += has_answered(reports, set->at[i].node);
    return n > set->n / 2 ? 0 : too_few(reports, PFS_EAGAIN, n, set->n);
}

/* Check that the reports are from a majority of the newest configuration in them, during a change
 * from majorities of both its sets. If they have none, those that were asked count. */
static int check_majority(const struct pfs_reports *reports, const uint8_t uuid[16])
{
    const struct pfs_config config = pfs_reports_config(reports, uuid, 0);
    int err;

    if (config.now.n == 0)
        return check_asked(reports, PFS_EAGAIN);
    err = check_set(reports, &config.now);
    return err || !pfs_config_joint(&config) ? err : check_set(reports, &config.next);
}

int pfs_reports_ask_majority(struct pfs_members *members, struct pfs_tls *tls,
                             struct pfs_trunks *trunks, const uint8_t uuid[16],
                             struct pfs_reports *out)
{
    struct pfs_members named;
    int err = pfs_reports_ask_by(members, tls, trunks, uuid, ASK_MS, out);

    if (!err && pfs_reports_members(out, uuid, &named) == 0 && !pfs_members_same(&named, members)) {
        pfs_members_locate(&named, members);
        *members = named;
        pfs_reports_release(out);
        err = pfs_reports_ask_by(members, tls, trunks, uuid, ASK_MS, out);
    }
    if (err)
        return err;
    err = check_majority(out, uuid);
    if (err)
        pfs_reports_release(out);
    return err;
}

/* --- the list of safekeepers ------------------------------------------------------------------ */

static void copy(json_t *to, const json_t *from, const char *key)
{
    json_t *value = json_object_get(from, key);

    if (value)
        json_object_set(to, key, value);
}

json_t *pfs_report_describe(const struct pfs_member *member, const struct pfs_report *report,
                            const uint8_t uuid[16])
{
    const bool known = member->node.id != 0;
    char incarnation[20], journals[PFS_UUID_TEXT], why[256] = "";
    const char *state = "there";
    struct pfs_peer_id node;
    json_t *j, *impaired;

    if (!report->doc || !pfs_report_node(report, &node)) {
        state = "missing";
        snprintf(why, sizeof(why), "%s",
                 report->doc ? "it doesn't report its identity" : report->why);
    } else if (known && !pfs_peer_id_same(node, member->node)) {
        state = "stranger";
        snprintf(why, sizeof(why),
                 node.id == member->node.id
                     ? "it has lost its disk, and with it its votes: run `pagefs safekeeper "
                       "replace %llu` with its own address"
                     : "another safekeeper (id %llu) answers there",
                 (unsigned long long)node.id);
    }
    snprintf(incarnation, sizeof(incarnation), "%llx",
             (unsigned long long)member->node.incarnation);
    j = json_pack("{s:I, s:s, s:s, s:s}", "id", (json_int_t)member->node.id, "incarnation",
                  incarnation, "address", member->address, "state", state);
    if (*why)
        json_object_set_new(j, "why", pfs_json_text(why));
    copy(j, report->doc, "version");
    copy(j, report->doc, "disk");
    copy(j, report->doc, "zone");
    pfs_uuid_print(uuid, journals);
    impaired = json_object_get(json_object_get(report->doc, "impaired"), journals);
    if (impaired)
        json_object_set(j, "impaired", impaired);
    if (pfs_report_volume(report, uuid))
        json_object_set(j, "volume", (json_t *)(uintptr_t)pfs_report_volume(report, uuid));
    return j;
}

json_t *pfs_reports_list(const struct pfs_members *members, struct pfs_tls *tls,
                         struct pfs_trunks *trunks, const uint8_t uuid[16])
{
    json_t *list = json_array();
    struct pfs_reports reports;

    if (!list || pfs_reports_ask_by(members, tls, trunks, uuid, ASK_MS, &reports)) {
        json_decref(list);
        return NULL;
    }
    for (unsigned i = 0; i < members->n; i++)
        json_array_append_new(list, pfs_report_describe(&members->at[i], &reports.at[i], uuid));
    pfs_reports_release(&reports);
    return list;
}
