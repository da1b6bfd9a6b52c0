#include "consensus/wire.h"

#include <assert.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"

static const unsigned char magic[8] = "pfsmsg\n";

_Static_assert(PFS_WIRE_BODY_MAX < UINT16_MAX, "the length of a body has 16 bits");

static bool has(uint32_t fields, enum pfs_message_field field)
{
    return fields & UINT32_C(1) << field;
}

static unsigned char *put64(unsigned char *p, uint64_t v)
{
    pfs_put64(p, v);
    return p + 8;
}

static unsigned char *put_body(unsigned char *p, const struct pfs_message *m)
{
    uint32_t fields = pfs_message_fields(m->type);
    struct pfs_message copy = *m;

    p = put64(p, m->to.incarnation);
    for (unsigned f = 0; f < PFS_FIELD_NUMBERS; f++)
        if (has(fields, (enum pfs_message_field)f))
            p = put64(p, *pfs_message_number(&copy, (enum pfs_message_field)f));
    if (has(fields, PFS_FIELD_FLAGS))
        p = put64(p, m->flags);
    if (has(fields, PFS_FIELD_REASON))
        p = put64(p, m->reason);
    if (has(fields, PFS_FIELD_CONFIG))
        p = pfs_codec_put_config(p, m->config);
    if (has(fields, PFS_FIELD_HISTORY))
        p = pfs_codec_put_history(p, m->history);
    return p;
}

size_t pfs_wire_encode(const struct pfs_message *m, const struct pfs_segment_id *whose,
                       unsigned char buf[PFS_WIRE_HEAD_MAX])
{
    unsigned char *end = put_body(buf + PFS_WIRE_HEADER, m);
    size_t len = (size_t)(end - buf);

    assert(len <= PFS_WIRE_HEAD_MAX);
    memset(buf, 0, PFS_WIRE_HEADER);
    memcpy(buf + 8, magic, sizeof(magic));
    buf[16] = PFS_WIRE_VERSION;
    buf[17] = (unsigned char)m->type;
    pfs_put16(buf + 18, (uint16_t)(len - PFS_WIRE_HEADER));
    pfs_put32(buf + 20, m->data_len);
    pfs_put64(buf + 24, m->data_len > 0 ? pfs_checksum(m->data, m->data_len) : 0);
    memcpy(buf + 32, whose->uuid, sizeof(whose->uuid));
    pfs_put32(buf + 48, whose->branch);
    pfs_put64(buf + 56, m->from.id);
    pfs_put64(buf + 64, m->from.incarnation);
    pfs_put64(buf + 72, m->to.id);
    pfs_put64(buf, pfs_checksum(buf + 8, len - 8));
    return len;
}

void pfs_wire_say_packed(unsigned char *head, size_t len, uint32_t packed_len)
{
    assert(packed_len > 0 && packed_len < pfs_get32(head + 20));
    pfs_put32(head + 52, packed_len);
    pfs_put64(head, pfs_checksum(head + 8, len - 8));
}

int pfs_wire_decode_header(const unsigned char buf[PFS_WIRE_HEADER], struct pfs_wire_header *out)
{
    if (memcmp(buf + 8, magic, sizeof(magic)) != 0)
        return pfs_fail(PFS_ECORRUPT, "this isn't a message of pagefs");
    if (buf[16] != PFS_WIRE_VERSION)
        return pfs_fail(PFS_EVERSION,
                        "the message has version %u, but this program knows version %d: the "
                        "older of the two has to be updated",
                        buf[16], PFS_WIRE_VERSION);
    memset(out, 0, sizeof(*out));
    out->checksum = pfs_get64(buf);
    out->type = buf[17];
    out->body_len = pfs_get16(buf + 18);
    out->data_len = pfs_get32(buf + 20);
    out->data_checksum = pfs_get64(buf + 24);
    out->packed_len = pfs_get32(buf + 52);
    memcpy(out->whose.uuid, buf + 32, sizeof(out->whose.uuid));
    out->whose.branch = pfs_get32(buf + 48);
    if (out->body_len % 8 != 0 || out->body_len > PFS_WIRE_BODY_MAX ||
        out->data_len > PFS_MESSAGE_DATA_MAX)
        return pfs_fail(PFS_ECORRUPT,
                        "a message with a body of %u bytes and %u bytes of journal: no valid "
                        "message is this long",
                        (unsigned)out->body_len, (unsigned)out->data_len);
    if (out->packed_len > 0 && out->packed_len >= out->data_len)
        return pfs_fail(PFS_ECORRUPT,
                        "a message with %u bytes of journal compressed to %u: that isn't smaller",
                        (unsigned)out->data_len, (unsigned)out->packed_len);
    return 0;
}

static void get_body(struct pfs_byte_reader *r, uint32_t fields, struct pfs_wire_storage *storage,
                     struct pfs_message *m)
{
    uint64_t v;

    m->to.incarnation = pfs_codec_get64(r);
    for (unsigned f = 0; f < PFS_FIELD_NUMBERS; f++)
        if (has(fields, (enum pfs_message_field)f))
            *pfs_message_number(m, (enum pfs_message_field)f) = pfs_codec_get64(r);
    if (has(fields, PFS_FIELD_FLAGS)) {
        v = pfs_codec_get64(r);
        m->flags = (uint32_t)v;
        r->bad |= v != m->flags;
    }
    if (has(fields, PFS_FIELD_REASON)) {
        v = pfs_codec_get64(r);
        m->reason = (uint32_t)v;
        r->bad |= v != m->reason;
    }
    if (has(fields, PFS_FIELD_CONFIG)) {
        pfs_codec_get_config(r, &storage->config);
        m->config = &storage->config;
    }
    if (has(fields, PFS_FIELD_HISTORY)) {
        pfs_codec_get_history(r, &storage->history);
        m->history = &storage->history;
    }
}

int pfs_wire_decode(const unsigned char *buf, const struct pfs_wire_header *header,
                    struct pfs_wire_storage *storage, struct pfs_message *m)
{
    const void *data = buf + PFS_WIRE_HEADER + header->body_len;
    struct pfs_byte_reader r = {buf + PFS_WIRE_HEADER, header->body_len, false};
    uint32_t fields = pfs_message_fields(header->type);

    memset(m, 0, sizeof(*m));
    if (pfs_checksum(buf + 8, PFS_WIRE_HEADER - 8 + header->body_len) != header->checksum)
        return pfs_fail(PFS_ECORRUPT, "a message was damaged in transit");
    if (!fields)
        return pfs_fail(PFS_ECORRUPT, "unknown message type %u", header->type);
    m->type = (enum pfs_message_type)header->type;
    m->from = (struct pfs_peer_id){pfs_get64(buf + 56), pfs_get64(buf + 64)};
    m->to.id = pfs_get64(buf + 72);
    get_body(&r, fields, storage, m);
    if (r.bad || r.left > 0)
        return pfs_fail(PFS_ECORRUPT, "the body of a message (%s) is malformed",
                        pfs_message_name(header->type));
    if (header->data_len > 0 && !has(fields, PFS_FIELD_DATA))
        return pfs_fail(PFS_ECORRUPT, "a message (%s) has data, which its type doesn't allow",
                        pfs_message_name(header->type));
    if (header->packed_len > 0) {
        int err = pfs_unpack(&storage->unpacker, data, header->packed_len, header->data_len, &data);

        if (err)
            return err;
    }
    if (header->data_checksum != (header->data_len > 0 ? pfs_checksum(data, header->data_len) : 0))
        return pfs_fail(PFS_ECORRUPT, "the journal in a message was damaged in transit");
    m->data = header->data_len > 0 ? data : NULL;
    m->data_len = header->data_len;
    return pfs_message_check(m);
}
