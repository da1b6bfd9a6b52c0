/* The table of operations. Each row stands beside its function, at the end of a file op_*.c.
 *
 * What a row leaves out is taken in the safest way: the operation changes the volume, runs in the
 * process that has the volume, and is refused to all but the owner. */
#ifndef PFS_API_OPERATION_H
#define PFS_API_OPERATION_H

#include "fs/api/api.h"
#include "fs/store/stats_json.h"
#include "fs/volume/grants.h"

/* A row names only what it needs. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

#define PFS_FIELDS_MAX 16

/* JSON knows text, booleans and numbers. The rest says how people type them. */
enum pfs_field_type {
    PFS_FIELD_TEXT,
    PFS_FIELD_POINT, /* text: a point in history */
    PFS_FIELD_BOOL,
    PFS_FIELD_ANY,   /* the operation checks it */
    PFS_FIELD_COUNT, /* from here on: numbers that aren't negative */
    PFS_FIELD_BYTES,
    PFS_FIELD_SPAN,   /* in ns */
    PFS_FIELD_EXPIRY, /* in ns since 1970; 0: never */
};

struct pfs_field {
    const char *name;
    enum pfs_field_type type;
    const char *what; /* "the branch's name", for messages and --help; may be NULL if optional */
    bool required;
};

enum pfs_place {
    PFS_AT_OWNER,  /* the process that has the volume; others forward the request */
    PFS_AT_READER, /* any that reads the volume, since the answer may not fit into a message */
    PFS_AT_DAEMON, /* the mount or pageserver that is asked */
    PFS_AT_LOCAL,  /* the same, but never for another machine */
    PFS_AT_PREFIX, /* any pageserver of many volumes; it is about all of them (prefix.h) */
};

/* Whatever writes a branch must let go of it before it is taken away. */
enum pfs_takes {
    PFS_TAKES_NOTHING,
    PFS_TAKES_BRANCH,     /* the one in the field "name" */
    PFS_TAKES_AND_PARENT, /* its parent, too */
    PFS_TAKES_FOR_GOOD,
};

/* What the role compute must not do to reserved branches and names (fs/volume/reserved.h). */
enum pfs_effect {
    PFS_ADDS = 1,     /* a branch */
    PFS_ALTERS = 2,   /* the branch "name" */
    PFS_REPLACES = 4, /* the parent of that branch */
    PFS_SUCCEEDS = 8, /* gives the branch "heir" another's name and protection */
};

#define PFS_ANY_ROLE (-1) /* every certificate that the pageserver accepts */

/* The rights of a gateway's token (apps/gateway/token.h). */
enum pfs_token_right {
    PFS_TOKEN_LIST = 1 << 0,
    PFS_TOKEN_CONNECT = 1 << 1,
    PFS_TOKEN_START = 1 << 2,
    PFS_TOKEN_CREATE = 1 << 3,
    PFS_TOKEN_RESET = 1 << 4,
    PFS_TOKEN_DELETE = 1 << 5,
    PFS_TOKEN_HISTORY = 1 << 6,
    PFS_TOKEN_MASK = 1 << 7,
    PFS_TOKEN_SUPERUSER = 1 << 8,
    PFS_TOKEN_PROTECTED = 1 << 9,
    PFS_TOKEN_ADMIN = 1 << 10,
    PFS_TOKEN_VALID = 1 << 11, /* every token has it */
};

struct pfs_gateway_call; /* apps/gateway/gateway.h */
struct pfs_node_table;

/* Lists of fields are separated by blanks. */
struct pfs_operation {
    const char *name;
    /* Gets a request whose fields were checked, and fills in the answer. If it fails, it returns
     * the error with its message, and the answer is discarded. */
    int (*run)(struct pfs_node *node, const json_t *request, json_t *answer);
    /* Instead of run, if the answer has a list of unlimited length. */
    int (*stream)(struct pfs_node *node, const json_t *request, json_t *answer,
                  const struct pfs_api_list *list);
    /* For a volume that nothing has mounted, instead of opening it. */
    int (*unmounted)(const char *dir, const json_t *request, json_t *answer);
    /* Instead of run, for PFS_AT_PREFIX. Its role is needed for all volumes; with PFS_ANY_ROLE, it
     * must itself leave out those that the caller may not read. */
    int (*run_prefix)(struct pfs_node_table *table, const struct pfs_rights *rights,
                      const json_t *request, json_t *answer);
    /* Makes it a command of pagefs(8). NULL: it is internal, or a command in tools/ presents it. */
    const char *summary;
    struct pfs_field fields[PFS_FIELDS_MAX + 1]; /* others are refused */

    bool reads;               /* it changes nothing, */
    const char *changes_with; /* or only with one of these fields; and never with "dry_run" */
    enum pfs_place place;
    enum pfs_takes takes;

    /* What a certificate needs: an enum pfs_right, or PFS_ANY_ROLE. For PFS_MAY_MANAGE, reading is
     * enough if the request changes nothing, and compute if it has only the fields of a rule. */
    int role;
    bool uses_host; /* it reaches other files and stores: among many volumes, see prefix.h */
    struct pfs_compute_rule {
        const char *fields;
        unsigned effects;
        const char *new_name; /* the field that has one */
    } compute[2];
    /* What another user needs, the fields that it may send, and the one that gets its name. */
    struct {
        enum pfs_granted right;
        const char *fields, *user;
    } grant;

    /* Instead of run, for an operation of the gateway itself. */
    int (*serve)(struct pfs_gateway_call *call, const json_t *request, json_t *answer);
    /* What a token needs. Without a right, the operation isn't part of the HTTP API. */
    struct {
        enum pfs_token_right right;
        const char *about;              /* for the OpenAPI file, if there is no summary */
        const char *fields;             /* that it may send; NULL: all */
        const char *branch, *new_name;  /* the fields that name a branch, and a new one (scope.h) */
        bool whole;                     /* it can't be confined to a subtree */
        bool no_volume;                 /* it is about the gateway */
        bool repeats;                   /* a second request has no further effect */
        const struct pfs_field *answer; /* the last has no name; NULL: see pagefs(5) */
    } token;
};

/* The parts of the table. The last row of each has no name. */
extern const struct pfs_operation pfs_branch_operations[], pfs_snapshot_operations[],
    pfs_inspect_operations[], pfs_log_operations[], pfs_retention_operations[],
    pfs_clone_operations[], pfs_safekeeper_operations[], pfs_cluster_operations[],
    pfs_placement_operations[], pfs_volume_operations[], pfs_overview_operations[],
    pfs_daemon_operations[], pfs_pg_log_operations[], pfs_record_operations[],
    pfs_pg_traffic_operations[], pfs_upload_operations[];

/* The row with this number, from 0; NULL behind the last. */
const struct pfs_operation *pfs_operation_at(unsigned number);
/* A row, or one of its fields, by name; NULL: there is none. */
const struct pfs_operation *pfs_operation_find(const char *name);
const struct pfs_field *pfs_operation_field(const struct pfs_operation *op, const char *name);

/* Check a request against its row; op may be NULL. Unknown fields are refused: one may be an
 * important field, misspelt. Errors: PFS_EINVAL. */
int pfs_operation_check(const struct pfs_operation *op, const json_t *request) PFS_MUST_USE;
/* Whether the request may change the volume. Unknown ones may. */
bool pfs_request_changes(const json_t *request);
/* Whether the request has no fields but "op", a scope (scope.h) and these. */
bool pfs_request_within(const json_t *request, const char *fields);

/* Check that a field has this type, or is missing. Errors: PFS_EINVAL. */
int pfs_arg_check(const json_t *request, const char *key, enum pfs_field_type type) PFS_MUST_USE;
/* Whether a field is there, and not null. */
bool pfs_arg_given(const json_t *request, const char *key);
/* A field's text, borrowed; NULL if it is missing. */
const char *pfs_arg_text(const json_t *request, const char *key);
/* Set *value if the field is given, and return whether it is. */
bool pfs_arg_uint(const json_t *request, const char *key, uint64_t *value);
/* The point that a field names. If the field is missing: the default branch's head. It is
 * within the request's scope. */
int pfs_arg_point(struct pfs_volume *vol, const json_t *request, const char *key,
                  struct pfs_point *out) PFS_MUST_USE;

/* Set a field to a branch's name, or to null if it has none. */
void pfs_json_set_branch(json_t *j, const char *key, const struct pfs_catalog *c, uint32_t id);
/* Say whether the point in the field `key` was rounded and, if so, what was asked for. */
void pfs_json_set_rounded(json_t *j, const json_t *request, const char *key,
                          const struct pfs_point *point);
/* Add the fields of a clone's answer. */
struct pfs_clone_stats;
void pfs_json_set_clone(json_t *j, const struct pfs_clone_stats *stats);

#endif
