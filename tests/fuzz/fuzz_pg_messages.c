/* Any bytes as a stream of Postgres' messages. The framer finds the same boundaries however the
 * stream is split, and no decoder returns anything from outside its message. */
#include <assert.h>

#include "base/bytes.h"
#include "pg/wire/message_decode.h"
#include "pg/wire/wal_stream.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_bytes(const struct pfs_pg_message *m, const char *at, size_t len)
{
    assert(!at || (at >= m->body && len <= m->len && at + len <= m->body + m->len));
}

static void check_string(const struct pfs_pg_message *m, const char *text)
{
    if (text && *text)
        check_bytes(m, text, strlen(text) + 1);
}

static const struct pfs_pg_message *as(struct pfs_pg_message *m, char type)
{
    m->type = type;
    return m;
}

static void decode_as_each_type(struct pfs_pg_message *m)
{
    enum pfs_pg_transaction_status status;
    struct pfs_pg_wal_message wal;
    const char *bytes;
    size_t len = 0;

    check_string(m, pfs_pg_decode_query(as(m, PFS_FE_QUERY)));
    check_string(m, pfs_pg_decode_parse(as(m, PFS_FE_PARSE)).sql);
    check_string(m, pfs_pg_decode_bind(as(m, PFS_FE_BIND)).statement);
    check_string(m, pfs_pg_decode_close(as(m, PFS_FE_CLOSE)).name);
    check_string(m, pfs_pg_decode_execute(as(m, PFS_FE_EXECUTE)));
    check_string(m, pfs_pg_decode_command_complete(as(m, PFS_BE_COMMAND_COMPLETE)));
    check_string(m, pfs_pg_decode_parameter_status(as(m, PFS_BE_PARAMETER_STATUS), "a"));
    check_string(m, pfs_pg_decode_error_field(as(m, PFS_BE_ERROR_RESPONSE), PFS_PG_FIELD_MESSAGE));
    pfs_pg_decode_ready_for_query(as(m, PFS_BE_READY_FOR_QUERY), &status);
    bytes = pfs_pg_decode_data_row(as(m, PFS_BE_DATA_ROW), &len);
    check_bytes(m, bytes, len);
    bytes = pfs_pg_decode_sasl_initial_response(as(m, PFS_FE_SASL_RESPONSE), "a", &len);
    check_bytes(m, bytes, len);
    if (pfs_pg_message_has_password(as(m, PFS_FE_PASSWORD_MESSAGE), "a"))
        assert(m->len == 2 && strcmp(m->body, "a") == 0);
    if (pfs_wal_stream_decode((char *)m->body, m->len, &wal))
        check_bytes(m, wal.data, wal.len_bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const size_t piece = size % 17 + 1;
    struct pfs_pg_framer framer = {0};
    struct pfs_pg_message m;
    size_t at = 0;

    while (at < size && pfs_pg_frame(data + at, size - at, &m) == PFS_FRAME_COMPLETE) {
        const size_t end = at + pfs_pg_message_size(&m);

        do
            at += pfs_pg_framer_advance(&framer, data + at, pfs_min64(piece, size - at));
        while (!pfs_pg_framer_at_boundary(&framer));
        assert(at == end);
        decode_as_each_type(&m);
    }
    return 0;
}
