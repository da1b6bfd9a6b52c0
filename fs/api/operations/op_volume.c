/* Operations on the volumes below a prefix: creating, finding, listing and deleting them. */
#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/human_text.h"
#include "base/log.h"
#include "fs/api/prefix.h"
#include "fs/api/prefix_journals.h"
#include "fs/node/peers.h"

#define SYNC_S 30 /* for another pageserver to close a volume */

static void describe(struct pfs_registry *r, const struct pfs_registry_entry *e, json_t *j)
{
    char uuid[PFS_UUID_TEXT];

    pfs_uuid_print(e->uuid, uuid);
    pfs_json_set_text(j, "name", e->name);
    pfs_json_set_text(j, "uuid", uuid);
    pfs_json_set_text(j, "state", pfs_registry_state_name(e->state));
    pfs_json_set_text(j, "place", pfs_registry_place(r, e).s);
    pfs_json_set_uint(j, "page_size", e->page_size);
    pfs_json_set_uint(j, "created_ns", e->created_ns);
    if (e->state >= PFS_REGISTRY_DELETED) {
        pfs_json_set_uint(j, "deleted_ns", e->deleted_ns);
        pfs_json_set_uint(j, "purge_ns", e->purge_ns);
    }
}

/* --- finding ---------------------------------------------------------------------------------- */

static bool may_see(const struct pfs_rights *rights, const struct pfs_registry_entry *e)
{
    return pfs_rights_allow(rights, PFS_MAY_READ, e->uuid, PFS_ANY_BRANCH);
}

/* Find a volume in the registry's copy, by its name or uuid. */
static bool is_visible(struct pfs_registry *r, const struct pfs_rights *rights, const char *name,
                       struct pfs_registry_entry *out)
{
    uint8_t uuid[16];

    return (pfs_uuid_parse(name, uuid) == 0 ? pfs_registry_by_uuid(r, uuid, out)
                                            : pfs_registry_by_name(r, name, out)) &&
           may_see(rights, out);
}

/* The same in the store, in any state. Only those who may see all volumes learn what is wrong with
 * one that isn't in the registry. */
static int find(struct pfs_registry *r, const struct pfs_rights *rights, const char *name,
                struct pfs_registry_entry *out)
{
    const bool sees_all = pfs_prefix_allows(rights, PFS_MAY_READ);
    uint8_t uuid[16];
    const bool is_uuid = pfs_uuid_parse(name, uuid) == 0;
    struct pfs_path why;
    int err = is_uuid ? 0 : pfs_volume_name_check(name);

    if (err || (err = pfs_registry_refresh(r)))
        return err;
    err = is_uuid ? 0 : pfs_registry_adopt(r, name);
    why = pfs_path("%s", pfs_err_message());
    if (is_visible(r, rights, name, out))
        return 0;
    if (err && err != PFS_ENOENT && err != PFS_ENOTDIR && sees_all)
        return pfs_fail(err, "volume %s: %s", name, why.s);
    return pfs_fail(PFS_ENOENT, "there is no volume '%s'%s; `pagefs volume list` shows the volumes",
                    name, sees_all ? "" : " to which this certificate gives access");
}

static int check_live(const struct pfs_registry_entry *e)
{
    if (e->state == PFS_REGISTRY_LIVE)
        return 0;
    if (e->state == PFS_REGISTRY_CREATING)
        return pfs_fail(PFS_ENOENT,
                        "the volume %s is being created; `pagefs volume create %s` completes that",
                        e->name, e->name);
    if (e->state == PFS_REGISTRY_PURGING)
        return pfs_fail(PFS_ENOENT, "the volume %s was deleted", e->name);
    return pfs_fail(PFS_ENOENT,
                    "the volume %s was deleted; `pagefs volume undelete %s` brings it back",
                    e->name, e->name);
}

/* A name that the copy has needs no store. If the copy is out of date, opening finds that out. */
static int resolve(struct pfs_node_table *t, const struct pfs_rights *rights, const json_t *request,
                   json_t *answer)
{
    struct pfs_registry *r = pfs_node_table_registry(t);
    const char *name = pfs_arg_text(request, "name");
    json_t *peers, *addresses, *peer;
    struct pfs_registry_entry e;
    size_t i;
    int err = 0;

    if (!is_visible(r, rights, name, &e) || e.state != PFS_REGISTRY_LIVE)
        err = find(r, rights, name, &e);
    if (err || (err = check_live(&e)))
        return err;
    describe(r, &e, answer);
    peers = pfs_peers_status(pfs_node_table_peers(t));
    addresses = json_array();
    json_array_foreach(peers, i, peer) {
        if (json_array_size(peers) > 1)
            json_array_append(addresses, json_object_get(peer, "address"));
    }
    json_decref(peers);
    json_object_set_new(answer, "pageservers", addresses);
    return 0;
}

static int list(struct pfs_node_table *t, const struct pfs_rights *rights, const json_t *request,
                json_t *answer)
{
    struct pfs_registry *r = pfs_node_table_registry(t);
    const bool scans = pfs_json_bool(request, "scan");
    struct pfs_registry_entry *all;
    json_t *volumes;
    unsigned n;
    int err;

    if (scans && !pfs_prefix_allows(rights, PFS_MAY_READ))
        return pfs_fail(PFS_EACCES, "only a certificate for all volumes may search for more");
    if ((err = scans ? pfs_registry_scan(r) : pfs_registry_refresh(r)) ||
        (err = pfs_registry_list(r, &all, &n)))
        return err;
    volumes = json_array();
    for (const struct pfs_registry_entry *e = all; e < all + n; e++)
        if (may_see(rights, e) &&
            (e->state <= PFS_REGISTRY_LIVE || pfs_json_bool(request, "deleted"))) {
            json_t *j = json_object();

            describe(r, e, j);
            json_array_append_new(volumes, j);
        }
    free(all);
    json_object_set_new(answer, "volumes", volumes);
    if (pfs_prefix_allows(rights, PFS_MAY_READ))
        pfs_json_set_text(answer, "prefix", pfs_registry_prefix(r));
    return 0;
}

/* --- changing --------------------------------------------------------------------------------- */

static int create(struct pfs_node_table *t, const struct pfs_rights *rights, const json_t *request,
                  json_t *answer)
{
    struct pfs_registry *r = pfs_node_table_registry(t);
    const uint64_t page_size = pfs_json_uint(request, "page_size");
    struct pfs_registry_entry e;
    bool made;
    int err = pfs_arg_given(request, "page_size") ? pfs_page_size_check(page_size) : 0;

    (void)rights;
    if (!err)
        err = pfs_registry_create(r, pfs_arg_text(request, "name"), (uint32_t)page_size, &e, &made);
    if (err)
        return err;
    if (made)
        pfs_log_info("registry", "volume %s was created", e.name);
    describe(r, &e, answer);
    pfs_json_set_bool(answer, "created", made);
    return 0;
}

/* Another pageserver has changed a volume's state. Returns when it is closed, if it is deleted. */
static int sync_here(struct pfs_node_table *t, const struct pfs_rights *rights,
                     const json_t *request, json_t *answer)
{
    uint8_t uuid[16];
    int err = pfs_uuid_parse(pfs_arg_text(request, "uuid"), uuid);

    (void)rights;
    (void)answer;
    if (err || (err = pfs_registry_refresh(pfs_node_table_registry(t))))
        return err;
    pfs_node_table_changed(t);
    return pfs_node_table_evict(t, uuid);
}

/* Have all pageservers act on a volume's new state. Those that don't confirm it are listed in the
 * answer; they read the registry before they open a volume, and every few seconds while one is
 * open. */
static int sync_all(struct pfs_node_table *t, const struct pfs_registry_entry *e, json_t *answer)
{
    json_t *request, *replies, *reply, *unconfirmed = json_array();
    char uuid[PFS_UUID_TEXT];
    size_t i;

    pfs_uuid_print(e->uuid, uuid);
    request = json_pack("{s:s, s:s}", "op", "volume.sync", "uuid", uuid);
    replies = request ? pfs_prefix_ask_all(t, request, SYNC_S) : NULL;
    json_array_foreach(replies, i, reply) {
        if (!json_object_get(reply, "answer"))
            json_array_append(unconfirmed, json_object_get(reply, "address"));
    }
    json_object_set_new(answer, "unconfirmed", unconfirmed);
    json_decref(request);
    json_decref(replies);
    return replies ? 0 : pfs_fail(PFS_ENOMEM, "out of memory");
}

/* A damaged volume can be deleted, too. It is taken to have the default retention, and the
 * pageserver's safekeepers. */
static int inspect(struct pfs_node_table *t, const struct pfs_registry_entry *e,
                   struct pfs_registry_facts *facts)
{
    const int err = pfs_registry_inspect(pfs_node_table_registry(t), e, facts);

    if (err != PFS_ECORRUPT && err != PFS_ENOENT)
        return err;
    if (e->state != PFS_REGISTRY_PURGING && facts->claim != PFS_JOURNALS_FOREIGN)
        pfs_prefix_safekeepers(t, &facts->safekeepers);
    return 0;
}

static int check_unused(struct pfs_node_table *t, const struct pfs_registry_entry *e,
                        const struct pfs_registry_facts *facts)
{
    const int err = *facts->mount
                        ? pfs_fail(PFS_EBUSY, "it is mounted by %s", facts->mount)
                        : pfs_prefix_check_unwritten(t, facts->journals, &facts->safekeepers);

    if (err != PFS_EBUSY)
        return err;
    return pfs_fail(err, "the volume %s wasn't deleted: %s; unmount it, or use --force", e->name,
                    pfs_err_message());
}

static uint64_t end_of(uint64_t from_ns, uint64_t span_ns)
{
    return from_ns + pfs_min64(span_ns, INT64_MAX - from_ns);
}

/* A name may mean an older deleted volume by now, as when the command is repeated. */
static int check_meant(const struct pfs_registry_entry *e, const char *name)
{
    char uuid[PFS_UUID_TEXT];

    if (e->state != PFS_REGISTRY_DELETED || strcmp(name, e->name) != 0)
        return 0;
    pfs_uuid_print(e->uuid, uuid);
    return pfs_fail(PFS_ENOENT,
                    "there is no volume '%s'; to purge the one that was deleted at %s: pagefs "
                    "volume delete %s --purge",
                    name, pfs_time(e->deleted_ns).s, uuid);
}

/* The stored catalog is current only when the owner has closed the volume. So no time is set for
 * the purge until then. A writer that has come since the check is fenced like any other. */
static int take_away(struct pfs_node_table *t, struct pfs_registry_entry *e,
                     struct pfs_registry_facts *facts, json_t *answer)
{
    struct pfs_registry *r = pfs_node_table_registry(t);
    unsigned fenced = 0;
    int err = pfs_registry_delete(r, e->uuid, PFS_REGISTRY_NEVER, e);

    if (err)
        return err;
    pfs_log_info("registry", "volume %s was deleted", e->name);
    if (pfs_prefix_check_journals(t, e, facts) == 0
            ? pfs_prefix_fence(t, facts->journals, &facts->safekeepers, &fenced)
            : pfs_prefix_check_unwritten(t, facts->journals, &facts->safekeepers))
        pfs_json_set_text(answer, "unfenced", pfs_err_message());
    else
        pfs_json_set_uint(answer, "fenced", fenced);
    if ((err = sync_all(t, e, answer)) || (err = inspect(t, e, facts)))
        return err;
    if (json_array_size(json_object_get(answer, "unconfirmed")) > 0)
        facts->retention_ns = pfs_max64(facts->retention_ns, PFS_RETENTION_NS_DEFAULT);
    return 0;
}

static int delete_volume(struct pfs_node_table *t, const struct pfs_rights *rights,
                         const json_t *request, json_t *answer)
{
    struct pfs_registry *r = pfs_node_table_registry(t);
    const bool purges = pfs_json_bool(request, "purge");
    struct pfs_registry_facts facts;
    struct pfs_registry_entry e;
    int err = find(r, rights, pfs_arg_text(request, "name"), &e);

    if (!err && purges)
        err = check_meant(&e, pfs_arg_text(request, "name"));
    if (!err && e.state == PFS_REGISTRY_CREATING)
        err = pfs_registry_complete(r, &e);
    if (!err)
        err = inspect(t, &e, &facts);
    if (!err && e.state == PFS_REGISTRY_LIVE && !pfs_json_bool(request, "force"))
        err = check_unused(t, &e, &facts);
    if (err || (err = take_away(t, &e, &facts, answer)))
        return err;
    err = pfs_registry_advance_purge(r, &e, end_of(e.deleted_ns, purges ? 0 : facts.retention_ns));
    if (err)
        return err;
    describe(r, &e, answer);
    if (!purges)
        return 0;
    if (pfs_registry_purge(r, e.uuid, e.purge_ns, pfs_prefix_forget, t))
        pfs_json_set_text(answer, "unpurged", pfs_err_message());
    pfs_json_set_text(answer, "state",
                      pfs_registry_by_uuid(r, e.uuid, &e) ? pfs_registry_state_name(e.state)
                                                          : "purged");
    return 0;
}

static int undelete(struct pfs_node_table *t, const struct pfs_rights *rights,
                    const json_t *request, json_t *answer)
{
    struct pfs_registry *r = pfs_node_table_registry(t);
    struct pfs_registry_entry e;
    bool was_deleted;
    int err = find(r, rights, pfs_arg_text(request, "name"), &e);

    if (err)
        return err;
    was_deleted = e.state >= PFS_REGISTRY_DELETED;
    if ((err = pfs_registry_undelete(r, e.uuid, &e)))
        return err;
    if (was_deleted)
        pfs_log_info("registry", "volume %s was undeleted", e.name);
    describe(r, &e, answer);
    pfs_json_set_bool(answer, "undeleted", was_deleted);
    return sync_all(t, &e, answer);
}

#define NAME                                                                                       \
    {                                                                                              \
        "name", PFS_FIELD_TEXT, "the volume's name", true                                          \
    }

/* clang-format off */
const struct pfs_operation pfs_volume_operations[] = {
    {"volume.create", .run_prefix = create, .place = PFS_AT_PREFIX,
     .fields = {NAME, {"page_size", PFS_FIELD_BYTES}}},
    {"volume.list", .run_prefix = list, .place = PFS_AT_PREFIX, .reads = true,
     .fields = {{"deleted", PFS_FIELD_BOOL}, {"scan", PFS_FIELD_BOOL}}, .role = PFS_ANY_ROLE},
    {"volume.resolve", .run_prefix = resolve, .place = PFS_AT_PREFIX, .reads = true,
     .fields = {NAME}, .role = PFS_ANY_ROLE},
    {"volume.delete", .run_prefix = delete_volume, .place = PFS_AT_PREFIX,
     .fields = {NAME, {"force", PFS_FIELD_BOOL}, {"purge", PFS_FIELD_BOOL}}},
    {"volume.undelete", .run_prefix = undelete, .place = PFS_AT_PREFIX, .fields = {NAME}},
    {"volume.sync", .run_prefix = sync_here, .place = PFS_AT_PREFIX,
     .fields = {{"uuid", PFS_FIELD_TEXT, "the volume's uuid", true}}},
    {0},
};
