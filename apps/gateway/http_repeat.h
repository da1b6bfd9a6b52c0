/* Requests with an Idempotency-Key are carried out at most once, also across a crash. Each has a
 * file in its token's directory (token_store.h):
 *
 *     offset  bytes
 *     0       32     HMAC of the request; synced before the request is carried out
 *     32      12     nonce    \
 *     44      n      answer    } AES-256-GCM; appended and synced before the answer is sent
 *     44 + n  16     tag      /
 *
 * Answers (the stored responses) can contain passwords and tokens. So the file's name and its keys
 * are derived from the caller's token, which the gateway doesn't store. The file is locked while
 * the request runs, which makes a repeat wait. If it is unlocked and has no whole answer, the
 * gateway has died in between, and the outcome is unknown. An empty file means that nothing was
 * done. Threads: any. */
#ifndef PFS_APPS_GATEWAY_HTTP_REPEAT_H
#define PFS_APPS_GATEWAY_HTTP_REPEAT_H

#include <jansson.h>

#include "base/err.h"

#define PFS_REPEAT_HOURS 24
#define PFS_REPEAT_MAX   10000 /* for each token */

struct pfs_repeat {
    int fd;
    unsigned char key[32];
};

/* Begin a request; `what` must describe it completely. Returns 0 if it is to be carried out, and
 * then pfs_repeat_end() must follow; or 1 and the earlier answer, which the caller releases.
 * Errors: PFS_ECHANGED the key was used for another request; PFS_EUNKNOWN; PFS_EAGAIN the token has
 * too many stored requests; those of the disk. */
int pfs_repeat_begin(struct pfs_repeat *r, const char *state_dir, const char *token,
                     const char *key, const json_t *what, json_t **answer) PFS_MUST_USE;
/* Store the request's response. If `answer` is NULL, the request had no effect, and a repeat will
 * run it again. A failure is logged. */
void pfs_repeat_end(struct pfs_repeat *r, const json_t *answer);

#endif
