/* The incoming side of a connection: from bytes to messages. */
#include <assert.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/log.h"
#include "base/uuid.h"
#include "consensus/link/conn_impl.h"
#include "net/local_user.h"

static size_t have(const struct pfs_conn *c)
{
    return pfs_conn_buf_len(&c->in);
}

/* --- the beginning ---------------------------------------------------------------------------- */

static void greet(struct pfs_conn *c, enum pfs_conn_refusal refused)
{
    unsigned char bytes[PFS_GREETING_BYTES];

    pfs_greeting_encode(&c->own, refused, bytes);
    pfs_conn_queue(c, bytes, sizeof(bytes));
}

static void begin_greeting(struct pfs_conn *c)
{
    c->phase = PFS_PHASE_GREETING;
    if (!c->accepted)
        greet(c, PFS_CONN_WELCOME);
}

static void tls_failed(struct pfs_conn *c)
{
    char why[sizeof(c->tls.why)];

    pfs_tls_why(&c->tls, why, sizeof(why));
    pfs_conn_fail(c, "%s", why);
}

static void shake_hands(struct pfs_conn *c)
{
    switch (pfs_tls_handshake(&c->tls)) {
    case PFS_TLS_DONE:
        pfs_tls_rights(&c->tls, &c->rights);
        begin_greeting(c);
        break;
    case PFS_TLS_MORE:
        break;
    case PFS_TLS_ENDED:
        pfs_conn_input_end(c);
        break;
    case PFS_TLS_FAILED:
        tls_failed(c);
        break;
    }
}

void pfs_conn_begin(struct pfs_conn *c)
{
    if (c->tls.ssl) {
        c->phase = PFS_PHASE_TLS;
        shake_hands(c);
        return;
    }
    c->rights = (struct pfs_rights){
        .safekeeper = true, .n = 1, .grants = {{.right = PFS_MAY_OWN, .all_volumes = true}}};
    begin_greeting(c);
}

/* --- the greeting ----------------------------------------------------------------------------- */

/* Is the peer known to be root, or the user of this process? If not, says why. Without
 * certificates, any user can connect. */
static bool is_own_user(int fd, char *why, size_t size)
{
    uid_t user;

    if (pfs_local_user(fd, &user)) {
        snprintf(why, size, "it has no certificate, and its user is unknown: %s",
                 pfs_err_message());
        return false;
    }
    if (user == 0 || user == geteuid())
        return true;
    snprintf(why, size, "it belongs to another user of this machine and has no certificate");
    return false;
}

/* May the peer use this pageserver? If not, says why. */
static enum pfs_conn_refusal may_call(const struct pfs_conn *c, char *why, size_t size)
{
    static const uint8_t none[16];
    const struct pfs_greeting *g = &c->greeting;
    char uuid[PFS_UUID_TEXT];

    pfs_uuid_print(c->own.uuid, uuid);
    if (g->role != PFS_ROLE_WRITER || g->want != PFS_WANT_CALLS) {
        snprintf(why, size, "it didn't ask for pages; this is a pageserver, not a safekeeper");
        return PFS_CONN_NO_ROLE;
    }
    if (memcmp(c->own.uuid, none, 16) == 0) /* about many volumes: each request is checked */
        return PFS_CONN_WELCOME;
    if ((memcmp(g->uuid, none, 16) == 0 || memcmp(g->uuid, c->own.uuid, 16) == 0) &&
        pfs_rights_allow(&c->rights, PFS_MAY_READ, c->own.uuid, PFS_ANY_BRANCH))
        return PFS_CONN_WELCOME;
    snprintf(why, size,
             "it asked for a volume other than %s, or its certificate gives no access to it", uuid);
    return PFS_CONN_NO_VOLUME;
}

/* May the peer have the role that it claims, and what it wants? If not, says why. */
static enum pfs_conn_refusal may_connect(const struct pfs_conn *c, char *why, size_t size)
{
    static const uint8_t all[16];
    const struct pfs_greeting *g = &c->greeting;
    char uuid[PFS_UUID_TEXT];

    if (c->own_user && !is_own_user(c->fd, why, size))
        return PFS_CONN_NO_ROLE;
    pfs_uuid_print(g->uuid, uuid);
    if (c->own.role == PFS_ROLE_PAGESERVER)
        return may_call(c, why, size);
    if (g->want == PFS_WANT_CALLS) {
        snprintf(why, size, "it asked for pages, but this is a safekeeper");
        return PFS_CONN_NO_ROLE;
    }
    if (g->want == PFS_WANT_CHANNELS) { /* each of them is checked when it greets */
        snprintf(why, size, "%s",
                 c->channel ? "it asked for channels within a channel"
                            : "its certificate gives no access to any volume");
        return c->channel || c->rights.n == 0 ? PFS_CONN_NO_ROLE : PFS_CONN_WELCOME;
    }
    switch (g->role) {
    case PFS_ROLE_SAFEKEEPER:
        if (c->rights.safekeeper)
            return PFS_CONN_WELCOME;
        snprintf(why, size, "it says it is a safekeeper, but its certificate doesn't say so");
        return PFS_CONN_NO_ROLE;
    case PFS_ROLE_TOOL:
        if (g->want != PFS_WANT_REPORT) {
            snprintf(why, size, "it is a tool, and wants more than a report");
            return PFS_CONN_NO_ROLE;
        }
        if (c->rights.safekeeper || memcmp(g->uuid, all, sizeof(all)) == 0)
            return PFS_CONN_WELCOME;
        break;
    case PFS_ROLE_WRITER:
    case PFS_ROLE_PAGESERVER:
    case PFS_ROLE_FOLLOWER:
        break;
    }
    if (pfs_rights_allow(&c->rights, PFS_MAY_READ, g->uuid, PFS_ANY_BRANCH))
        return PFS_CONN_WELCOME;
    snprintf(why, size, "its certificate gives no access to volume %s", uuid);
    return PFS_CONN_NO_VOLUME;
}

static void answer(struct pfs_conn *c)
{
    static const uint8_t many[16];
    enum pfs_conn_refusal refused;
    char why[128];

    if (c->own.role == PFS_ROLE_PAGESERVER && memcmp(c->own.uuid, many, 16) == 0)
        memcpy(c->own.uuid, c->greeting.uuid, 16); /* whether or not there is such a volume */
    refused = may_connect(c, why, sizeof(why));
    c->own.version = c->greeting.version;
    greet(c, refused);
    if (refused)
        pfs_conn_fail(c, "%s", why);
}

/* The other side says that our certificate has no right to the volume. */
static void lack_volume(struct pfs_conn *c, const uint8_t volume[16])
{
    char uuid[PFS_UUID_TEXT];

    pfs_uuid_print(volume, uuid);
    pfs_conn_fail(c,
                  "it refuses: our certificate gives no access to volume %s; `pagefs cert volume "
                  "DIR NAME %s` makes one that does",
                  uuid, uuid);
}

/* Is it a pageserver, and does it serve us? */
static void take_pageserver(struct pfs_conn *c, enum pfs_conn_refusal refused)
{
    static const uint8_t any[16];
    char uuid[PFS_UUID_TEXT];

    pfs_uuid_print(c->greeting.uuid, uuid);
    c->is_wrong_program = c->greeting.role != PFS_ROLE_PAGESERVER;
    if (c->is_wrong_program)
        pfs_conn_fail(c, "the program at that address is not a pageserver");
    else if (refused == PFS_CONN_NO_VOLUME && memcmp(c->own.uuid, any, 16) != 0 &&
             memcmp(c->own.uuid, c->greeting.uuid, 16) != 0)
        pfs_conn_fail(c, "it refuses: it serves another volume, %s", uuid);
    else if (refused == PFS_CONN_NO_VOLUME)
        lack_volume(c, c->greeting.uuid);
    else if (refused == PFS_CONN_NO_ROLE && !c->tls.ssl)
        pfs_conn_fail(c, "it refuses: without certificates it serves only root and the user it "
                         "runs as, unless started with the option insecure");
    else if (refused)
        pfs_conn_fail(c, "it refuses: our certificate doesn't allow it, or it speaks another "
                         "version of the protocol");
    else if (!pfs_rights_allow(&c->rights, PFS_MAY_OWN, c->greeting.uuid, 0))
        pfs_conn_fail(c, "its certificate is not valid for the volume that it serves");
}

/* Is the other side what we wanted to connect to, and does it accept us? */
static void take_answer(struct pfs_conn *c, enum pfs_conn_refusal refused)
{
    if (c->own.want == PFS_WANT_CALLS)
        take_pageserver(c, refused);
    else if (refused == PFS_CONN_NO_VERSION && c->greeting.version < PFS_GREETING_VERSION)
        pfs_conn_fail(c, "it doesn't speak protocol version %d: update that pagefs-safekeeper",
                      PFS_GREETING_VERSION);
    else if (c->greeting.role != PFS_ROLE_SAFEKEEPER)
        pfs_conn_fail(c, "the program at that address is not a safekeeper");
    else if (!c->rights.safekeeper)
        pfs_conn_fail(c, "its certificate is not that of a safekeeper");
    else if (refused == PFS_CONN_NO_VOLUME)
        lack_volume(c, c->own.uuid);
    else if (refused == PFS_CONN_NO_ROLE && !c->tls.ssl && !c->channel)
        pfs_conn_fail(c, "it refuses: without certificates it serves only root and the user it "
                         "runs as, unless started with --insecure");
    else if (refused == PFS_CONN_NO_ROLE)
        pfs_conn_fail(c, "it refuses: our certificate doesn't allow this request");
    else if (refused)
        pfs_conn_fail(c, "it refuses: it speaks another version of the protocol");
}

static void take_greeting(struct pfs_conn *c)
{
    enum pfs_conn_refusal refused;
    int err = pfs_greeting_decode(c->in.data + c->in.begin, &c->greeting, &refused);

    pfs_conn_buf_drop(&c->in, PFS_GREETING_BYTES);
    if (err) {
        if (err == PFS_EVERSION && c->accepted)
            greet(c, PFS_CONN_NO_VERSION);
        pfs_conn_fail(c, "%s", pfs_err_message());
        return;
    }
    if (c->accepted)
        answer(c);
    else
        take_answer(c, refused);
    if (c->state == PFS_CONN_CLOSED)
        return;
    c->phase = PFS_PHASE_TALK;
    c->state = PFS_CONN_OPEN;
    c->deadline_ms = 0;
}

/* --- messages --------------------------------------------------------------------------------- */

bool pfs_conn_paused(const struct pfs_conn *c)
{
    return c->accepted && pfs_conn_buf_len(&c->out) >= PFS_CONN_QUEUE_MAX;
}

/* The length of the first message if that is known, else more than has arrived. 0: the message is
 * invalid, and the connection was closed. */
static size_t first_len(struct pfs_conn *c, struct pfs_wire_header *header)
{
    if (have(c) < PFS_WIRE_HEADER)
        return PFS_WIRE_HEADER;
    if (pfs_wire_decode_header(c->in.data + c->in.begin, header)) {
        pfs_conn_fail(c, "%s", pfs_err_message());
        return 0;
    }
    return pfs_wire_len(header);
}

/* The same for a report. */
static size_t report_len(struct pfs_conn *c)
{
    size_t len = have(c) < 4 ? 0 : pfs_get32(c->in.data + c->in.begin);

    if (len <= PFS_CONN_REPORT_MAX)
        return 4 + len;
    pfs_conn_fail(c, "it announced a report of %zu bytes, more than is allowed", len);
    return 0;
}

static bool wants_report(const struct pfs_conn *c)
{
    return (c->accepted ? &c->greeting : &c->own)->want == PFS_WANT_REPORT;
}

/* Is there a whole message or report, or nothing more to wait for? */
static bool has_enough(struct pfs_conn *c)
{
    struct pfs_wire_header header;

    if ((c->accepted ? &c->greeting : &c->own)->want == PFS_WANT_CHANNELS)
        return false; /* the trunk takes all whole frames after each step */
    if (!wants_report(c))
        return have(c) >= first_len(c, &header);
    return !c->accepted && have(c) >= report_len(c);
}

/* How many bytes to ask for now; 0: none, or it was closed. */
static size_t wanted(struct pfs_conn *c)
{
    if (c->state == PFS_CONN_CLOSED || c->ended || c->taken > 0)
        return 0;
    if (c->phase == PFS_PHASE_GREETING)
        return PFS_GREETING_BYTES - have(c);
    if (has_enough(c) || c->state == PFS_CONN_CLOSED)
        return 0;
    return have(c) > PFS_CONN_READ ? have(c) : PFS_CONN_READ;
}

size_t pfs_conn_input_space(struct pfs_conn *c)
{
    const size_t want = wanted(c);

    if (want == 0)
        return 0;
    if (!pfs_conn_buf_reserve(&c->in, want)) {
        pfs_conn_fail(c, "out of memory");
        return 0;
    }
    return c->phase == PFS_PHASE_GREETING ? want : c->in.cap - c->in.end;
}

/* Process n bytes that were added to c->in. */
static void arrived(struct pfs_conn *c, size_t n)
{
    c->bytes_in += n;
    if (c->phase == PFS_PHASE_GREETING && have(c) >= PFS_GREETING_BYTES)
        take_greeting(c);
    else if (c->phase == PFS_PHASE_TALK && c->accepted && wants_report(c))
        pfs_conn_fail(c, "it asked for a report, but sent more messages");
}

void pfs_conn_input(struct pfs_conn *c, size_t n)
{
    c->in.end += n;
    arrived(c, n);
}

void pfs_conn_input_channel(struct pfs_conn *c)
{
    const size_t want = wanted(c);
    const char *why = NULL;
    const ssize_t n = want ? pfs_channel_receive(c->channel, &c->in, want, &why) : PFS_EAGAIN;

    c->cut |= n == PFS_EIO;
    if (n > 0)
        arrived(c, (size_t)n);
    else if (n == 0 && c->phase == PFS_PHASE_GREETING && !c->accepted)
        pfs_conn_fail(c, "it refused a channel: it has too many, or no longer accepts our "
                         "certificate; its log says which");
    else if (n == 0)
        pfs_conn_input_end(c);
    else if (n != PFS_EAGAIN)
        pfs_conn_fail(c, "%s", c->cut ? why : "out of memory");
}

/* Decrypt at most one record. False: there are no more now. */
static bool decrypt(struct pfs_conn *c)
{
    size_t n, max = PFS_TLS_RECORD;

    if (c->phase == PFS_PHASE_GREETING)
        max = PFS_GREETING_BYTES - have(c);
    if (!pfs_conn_buf_reserve(&c->in, max)) {
        pfs_conn_fail(c, "out of memory");
        return false;
    }
    switch (pfs_tls_read(&c->tls, c->in.data + c->in.end, max, &n)) {
    case PFS_TLS_DONE:
        pfs_conn_input(c, n);
        return true;
    case PFS_TLS_MORE:
        break;
    case PFS_TLS_ENDED:
        pfs_conn_input_end(c);
        break;
    case PFS_TLS_FAILED:
        tls_failed(c);
        break;
    }
    return false;
}

void pfs_conn_input_tls(struct pfs_conn *c, const void *data, size_t n)
{
    c->tls.in = data;
    c->tls.in_len = n;
    if (c->phase == PFS_PHASE_TLS)
        shake_hands(c);
    if (c->phase > PFS_PHASE_TLS)
        while (c->state != PFS_CONN_CLOSED && !c->ended && decrypt(c))
            ;
    assert(c->tls.in_len == 0 || c->ended || c->state == PFS_CONN_CLOSED);
    c->tls.in = NULL;
    c->tls.in_len = 0;
}

void pfs_conn_input_end(struct pfs_conn *c)
{
    c->ended = true;
    /* Messages that had arrived completely are still valid. */
    if (c->phase == PFS_PHASE_TALK && has_enough(c))
        return;
    switch (c->phase) {
    case PFS_PHASE_TALK:
        pfs_conn_fail(c, "the other side has closed the connection");
        break;
    case PFS_PHASE_GREETING:
        pfs_conn_fail(c, "the other side has closed the connection before it greeted us%s",
                      c->tls.ssl || c->accepted ? "" : ": does it want TLS?");
        break;
    default:
        pfs_conn_fail(c, "the other side has closed the connection during the TLS handshake: is "
                         "TLS enabled there?");
    }
}

/* Take the first message, if it is complete and allowed. */
static bool take_message(struct pfs_conn *c, struct pfs_segment_id *whose, struct pfs_message *m)
{
    const struct pfs_greeting *about = c->accepted ? &c->greeting : &c->own;
    struct pfs_wire_header header;
    size_t len;

    if (c->state != PFS_CONN_OPEN || wants_report(c) || pfs_conn_paused(c))
        return false;
    len = first_len(c, &header);
    if (have(c) < len) {
        if (c->ended)
            pfs_conn_input_end(c);
        return false;
    }
    if (len == 0)
        return false;
    if (pfs_wire_decode(c->in.data + c->in.begin, &header, &c->storage, m)) {
        pfs_conn_fail(c, "%s", pfs_err_message());
        return false;
    }
    if (about->role != PFS_ROLE_SAFEKEEPER && memcmp(header.whose.uuid, about->uuid, 16) != 0) {
        pfs_conn_fail(c, "it sent a message about a volume other than the one in its greeting");
        return false;
    }
    *whose = header.whose;
    c->unpacked |= header.packed_len > 0;
    c->taken = len;
    return true;
}

bool pfs_conn_next(struct pfs_conn *c, struct pfs_segment_id *whose, struct pfs_message *m)
{
    pfs_conn_buf_drop(&c->in, c->taken);
    c->taken = 0;
    if (take_message(c, whose, m))
        return true;
    if (c->state == PFS_CONN_OPEN && !c->full)
        pfs_conn_flush(c); /* sends the answers */
    if (c->channel && have(c) == 0)
        pfs_conn_buf_free(&c->in);
    return false;
}

const char *pfs_conn_report(const struct pfs_conn *c, size_t *len_out)
{
    const unsigned char *at;
    size_t len;

    if (c->phase != PFS_PHASE_TALK || c->accepted || !wants_report(c) || have(c) < 4)
        return NULL;
    at = c->in.data + c->in.begin;
    len = pfs_get32(at);
    if (have(c) - 4 < len)
        return NULL;
    *len_out = len;
    return (const char *)at + 4;
}
