#include "consensus/client/report.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/uuid.h"

/* --- writing reports -------------------------------------------------------------------------- */

static json_t *hex(uint64_t number)
{
    char text[20];

    snprintf(text, sizeof(text), "%" PRIx64, number);
    return json_string(text);
}

/* Addresses come from writers. One that isn't even text must not hide everything else. */
static json_t *address_text(const char *address)
{
    json_t *text = json_string(address);

    return text ? text : json_string("?");
}

/* All members, or NULL: if one were missing, it would be another configuration. */
static json_t *members(const struct pfs_members *set)
{
    json_t *list = json_array();

    for (unsigned i = 0; list && i < set->n; i++) {
        const struct pfs_member *m = &set->at[i];

        if (json_array_append_new(list, json_pack("{s:I, s:o, s:o}", "id", (json_int_t)m->node.id,
                                                  "incarnation", hex(m->node.incarnation),
                                                  "address", address_text(m->address)))) {
            json_decref(list);
            list = NULL;
        }
    }
    return list;
}

json_t *pfs_report_config(const struct pfs_config *config)
{
    return json_pack("{s:I, s:I, s:o, s:o}", "term", (json_int_t)config->term, "generation",
                     (json_int_t)config->generation, "now", members(&config->now), "next",
                     members(&config->next));
}

json_t *pfs_report_branch(uint32_t branch, const struct pfs_acceptor *a, int64_t heard_ms,
                          const char *writer, bool connected)
{
    const struct pfs_acceptor_state *s = &a->state;

    return json_pack("{s:I, s:I, s:o, s:I, s:s, s:b, s:s, s:s, s:s, s:s, s:o}", "branch",
                     (json_int_t)branch, "term", (json_int_t)s->term, "leader", hex(s->leader),
                     "heard_ms", (json_int_t)heard_ms, "writer", heard_ms < 0 ? "" : writer,
                     "connected", heard_ms >= 0 && connected, "first", pfs_lsn_print(s->first).s,
                     "commit", pfs_lsn_print(s->commit).s, "flush", pfs_lsn_print(a->flush).s,
                     "write", pfs_lsn_print(a->write).s, "config", pfs_report_config(&s->config));
}

/* --- reading reports -------------------------------------------------------------------------- */

static bool read_hex(const char *text, uint64_t *out)
{
    size_t len = strspn(text, "0123456789abcdef");

    if (len == 0 || len > 16 || text[len] != '\0')
        return false;
    *out = strtoull(text, NULL, 16);
    return true;
}

static int read_member(const json_t *doc, struct pfs_member *out)
{
    const char *incarnation, *address;
    json_int_t id;

    if (json_unpack((json_t *)(uintptr_t)doc, "{s:I, s:s, s:s}", "id", &id, "incarnation",
                    &incarnation, "address", &address))
        return pfs_fail(PFS_EINVAL, "a member of a configuration lacks id, incarnation or address");
    out->node.id = (uint64_t)id;
    if (!read_hex(incarnation, &out->node.incarnation) || strlen(address) >= PFS_ADDRESS_MAX)
        return pfs_fail(PFS_EINVAL, "a member of a configuration: incarnation '%s', address '%s'",
                        incarnation, address);
    snprintf(out->address, sizeof(out->address), "%s", address);
    return 0;
}

static int read_members(const json_t *list, struct pfs_members *out)
{
    const size_t n = json_array_size(list);
    int err = 0;

    if (!json_is_array(list) || n > PFS_MEMBERS_MAX)
        return pfs_fail(PFS_EINVAL,
                        "the members of a configuration are not a list, or more than %d",
                        PFS_MEMBERS_MAX);
    for (; out->n < n && !err; out->n++)
        err = read_member(json_array_get(list, out->n), &out->at[out->n]);
    return err;
}

int pfs_report_read_config(const json_t *doc, struct pfs_config *out)
{
    struct pfs_config config = {0};
    json_int_t term, generation;
    json_t *now, *next;
    int err;

    if (json_unpack((json_t *)(uintptr_t)doc, "{s:I, s:I, s:o, s:o}", "term", &term, "generation",
                    &generation, "now", &now, "next", &next))
        return pfs_fail(PFS_EINVAL, "a configuration lacks term, generation, now or next");
    config.term = (pfs_term)term;
    config.generation = (uint64_t)generation;
    err = read_members(now, &config.now);
    if (!err)
        err = read_members(next, &config.next);
    if (!err && !pfs_config_valid(&config))
        err = pfs_fail(PFS_EINVAL, "a configuration has invalid numbers or members");
    if (!err)
        *out = config;
    return err;
}

bool pfs_report_read_uuid(const json_t *volume, uint8_t uuid[16])
{
    const char *text = json_string_value(json_object_get(volume, "uuid"));

    return text && pfs_uuid_parse(text, uuid) == 0;
}

const json_t *pfs_report_find_volume(const json_t *doc, const uint8_t uuid[16])
{
    const json_t *list = json_object_get(doc, "volumes");
    char wanted[PFS_UUID_TEXT];

    pfs_uuid_print(uuid, wanted);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *volume = json_array_get(list, i);
        const char *text = json_string_value(json_object_get(volume, "uuid"));

        if (text && strcasecmp(text, wanted) == 0)
            return volume;
    }
    return NULL;
}

const json_t *pfs_report_find_branch(const json_t *volume, uint32_t branch)
{
    const json_t *list = json_object_get(volume, "branches");

    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *j = json_array_get(list, i), *id = json_object_get(j, "branch");

        if (json_is_integer(id) && json_integer_value(id) == branch)
            return j;
    }
    return NULL;
}
