#include "fs/node/lost_disks.h"

#include <poll.h>
#include <string.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/json.h"
#include "base/uuid.h"
#include "consensus/client/report.h"
#include "consensus/link/conn.h"
#include "consensus/link/conn_greeting.h"

#define WAIT_MS 5000
#define STEP_MS 100

/* The newest configuration of the volume's branch 0; zeros if no safekeeper has one. */
static struct pfs_config newest_config(const json_t *const *parts, unsigned n)
{
    struct pfs_config newest = {0}, one;

    for (unsigned i = 0; i < n; i++) {
        const json_t *config = json_object_get(pfs_report_find_branch(parts[i], 0), "config");

        if (config && pfs_report_read_config(config, &one) == 0 &&
            pfs_config_cmp(one.term, one.generation, newest.term, newest.generation) > 0)
            newest = one;
    }
    return newest;
}

/* Find the journals that a safekeeper knows to miss its former disk. */
static bool missed_by(const struct pfs_report *r, uint8_t uuid[16])
{
    return pfs_uuid_parse(pfs_json_string(r->doc, "missed_by"), uuid) == 0;
}

const struct pfs_report *pfs_lost_disks_find(struct pfs_lost_disks *lost,
                                             const struct pfs_reports *reports,
                                             const uint8_t uuid[16], const json_t *const *parts)
{
    const struct pfs_config config = newest_config(parts, reports->n);
    const struct pfs_report *found = NULL;
    struct pfs_peer_id node;
    uint8_t named[16];

    for (unsigned i = 0; i < reports->n; i++) {
        if (!pfs_report_node(&reports->at[i], &node))
            continue;
        lost->of[i].names_ours |= missed_by(&reports->at[i], named) && !memcmp(named, uuid, 16);
        for (const struct pfs_member *m = config.now.at; m < config.now.at + config.now.n; m++)
            if (m->node.id == node.id && m->node.incarnation != node.incarnation) {
                found = &reports->at[i];
                lost->of[i].incarnation = m->node.incarnation;
                memcpy(lost->of[i].uuid, uuid, 16);
            }
    }
    return found;
}

bool pfs_lost_disks_are_known(const struct pfs_reports *reports)
{
    for (unsigned i = 0; i < reports->n; i++)
        if (!reports->at[i].doc)
            return false;
    return true;
}

/* Send a PUBLISHED of branch 0 to this incarnation, and wait for its answer. */
static void tell(const char *address, struct pfs_tls *tls, const uint8_t uuid[16],
                 uint64_t incarnation)
{
    const uint64_t until_ms = pfs_mono_ms() + WAIT_MS;
    struct pfs_greeting own = {.role = PFS_ROLE_WRITER, .want = PFS_WANT_TALK};
    struct pfs_message m = {.type = PFS_MSG_PUBLISHED, .from.id = 1};
    struct pfs_segment_id whose = {.branch = 0};
    struct pfs_conn *conn;
    bool sent = false;

    memcpy(own.uuid, uuid, 16);
    memcpy(whose.uuid, uuid, 16);
    if (pfs_conn_connect(address, tls, &own, &conn))
        return;
    while (pfs_conn_state(conn) != PFS_CONN_CLOSED && pfs_mono_ms() < until_ms && !pfs_canceled() &&
           !(sent && pfs_conn_next(conn, &whose, &m))) {
        struct pollfd fd = {.fd = pfs_conn_fd(conn), .events = (short)pfs_conn_events(conn)};

        (void)poll(&fd, 1, STEP_MS);
        pfs_conn_step(conn, pfs_mono_ms());
        if (!sent && pfs_conn_state(conn) == PFS_CONN_OPEN) {
            m.to = (struct pfs_peer_id){pfs_conn_greeting(conn)->node.id, incarnation};
            pfs_conn_send(conn, &whose, &m);
            sent = true;
        }
    }
    pfs_conn_free(conn);
}

/* A volume of another prefix, which shares these safekeepers, is left to its own pageservers. */
static bool is_foreign(const struct pfs_reports *reports, struct pfs_registry *registry,
                       const uint8_t uuid[16])
{
    struct pfs_registry_entry entry;
    bool exists = false;

    for (unsigned i = 0; i < reports->n; i++)
        exists |= pfs_report_volume(&reports->at[i], uuid) != NULL;
    return exists && !pfs_registry_by_uuid(registry, uuid, &entry);
}

void pfs_lost_disks_tell(const struct pfs_lost_disks *lost, const struct pfs_reports *reports,
                         struct pfs_registry *registry, struct pfs_tls *tls)
{
    for (unsigned i = 0; i < reports->n; i++) {
        const struct pfs_report *r = &reports->at[i];
        uint8_t named[16];
        const bool knows = missed_by(r, named);

        if (lost->of[i].incarnation && !knows)
            tell(r->address, tls, lost->of[i].uuid, lost->of[i].incarnation);
        else if (!lost->of[i].incarnation && knows && pfs_lost_disks_are_known(reports) &&
                 (lost->of[i].names_ours || !is_foreign(reports, registry, named)))
            tell(r->address, tls, named, PFS_NO_FORMER_DISK);
    }
}
