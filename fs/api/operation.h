/* The table of API operations, and helpers to read their requests. Each *row* (struct
 * pfs_operation) declares one operation's fields and permissions. It is defined with its handler,
 * at the end of a file op_*.c.
 *
 * Fields that a row omits have the safest defaults: the operation changes the volume, runs in the
 * process that owns the volume, and is refused to all but the owner. */
#ifndef PFS_API_OPERATION_H
#define PFS_API_OPERATION_H

#include "fs/api/api.h"
#include "fs/store/stats_json.h"
#include "fs/volume/grants.h"

/* A row initializes only the fields that it needs. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

#define PFS_FIELDS_MAX 16

/* The type of a request's field. In JSON it is text, a boolean or a number; the finer types say in
 * which form users enter the value. */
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
    PFS_AT_OWNER, /* runs in the process that owns the volume; others forward the request */
    /* Any process that reads the volume, since the answer may not fit into a message. */
    PFS_AT_READER,
    PFS_AT_DAEMON, /* the mount or pageserver that receives the request */
    PFS_AT_LOCAL,  /* like PFS_AT_DAEMON, but never for another machine */
    PFS_AT_PREFIX, /* any pageserver of a prefix; the request is about all its volumes (prefix.h) */
};

/* Which branches an operation replaces or deletes. Their writer must release them first. */
enum pfs_takes {
    PFS_TAKES_NOTHING,
    PFS_TAKES_BRANCH,     /* the branch in the field "name" */
    PFS_TAKES_AND_PARENT, /* that branch and its parent */
    PFS_TAKES_AND_DELETES,
};

/* What an operation does to branches. The role compute may not do this to reserved branches and
 * names (fs/volume/owner_only.h). */
enum pfs_effect {
    PFS_ADDS = 1,     /* adds a branch */
    PFS_ALTERS = 2,   /* alters the branch "name" */
    PFS_REPLACES = 4, /* replaces the parent of the branch "name" */
    /* Gives the branch in the field "heir" the name and protection of another branch. */
    PFS_SUCCEEDS = 8,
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
    /* Called for a volume that isn't mounted, instead of opening the volume. */
    int (*unmounted)(const char *dir, const json_t *request, json_t *answer);
    /* Instead of run, for PFS_AT_PREFIX. The caller needs `role` for all volumes. With
     * PFS_ANY_ROLE, the function must itself omit the volumes that the caller may not read. */
    int (*run_prefix)(struct pfs_node_table *table, const struct pfs_rights *rights,
                      const json_t *request, json_t *answer);
    /* If set, the operation is a command of pagefs(8) with this summary. NULL: the operation is
     * internal, or a command in tools/ presents it. */
    const char *summary;
    struct pfs_field fields[PFS_FIELDS_MAX + 1]; /* any other field is refused */

    bool reads; /* the operation changes nothing */
    /* If set, the operation changes the volume only if the request has one of these fields. A
     * request with "dry_run" never changes it. */
    const char *changes_with;
    enum pfs_place place;
    enum pfs_takes takes;

    /* The right that a certificate needs: an enum pfs_right, or PFS_ANY_ROLE. For PFS_MAY_MANAGE,
     * the right to read is enough if the request changes nothing, and the role compute is enough if
     * the request has only the fields of a rule in `compute`. */
    int role;
    /* The operation uses files or object stores of the host besides the volume's. On a pageserver
     * of a prefix, the caller then needs the right to all volumes (prefix.h). */
    bool uses_host;
    struct pfs_compute_rule {
        const char *fields;
        unsigned effects;
        const char *new_name; /* the field that holds a new branch name */
    } compute[2];
    /* For a user who doesn't own the volume: the grant that is required, the fields that the user
     * may send, and the field that is set to the user's name. */
    struct {
        enum pfs_granted right;
        const char *fields, *user;
    } grant;

    /* Instead of run, for an operation of the gateway itself. */
    int (*serve)(struct pfs_gateway_call *call, const json_t *request, json_t *answer);
    /* What a gateway's token needs for this operation. If `right` is 0, the operation isn't part of
     * the HTTP API. */
    struct {
        enum pfs_token_right right;
        const char *about;             /* for the OpenAPI file, if there is no summary */
        const char *fields;            /* the fields that a token may send; NULL: all */
        const char *branch, *new_name; /* the fields that name a branch, and a new one (scope.h) */
        bool whole;                    /* the operation can't be confined to a subtree */
        bool no_volume;                /* the operation is about the gateway */
        bool repeats;                  /* the operation is idempotent */
        /* The answer's fields, terminated by an entry without a name; NULL: see pagefs(5). */
        const struct pfs_field *answer;
    } token;
};

/* The parts of the table. The last row of each has no name. */
extern const struct pfs_operation pfs_branch_operations[], pfs_snapshot_operations[],
    pfs_inspect_operations[], pfs_log_operations[], pfs_retention_operations[],
    pfs_clone_operations[], pfs_safekeeper_operations[], pfs_cluster_operations[],
    pfs_placement_operations[], pfs_volume_operations[], pfs_overview_operations[],
    pfs_daemon_operations[], pfs_pg_log_operations[], pfs_record_operations[],
    pfs_pg_traffic_operations[], pfs_upload_operations[];

/* The row with this index, counted from 0; NULL past the last row. */
const struct pfs_operation *pfs_operation_at(unsigned number);
/* A row, or one of its fields, by name; NULL: there is none. */
const struct pfs_operation *pfs_operation_find(const char *name);
const struct pfs_field *pfs_operation_field(const struct pfs_operation *op, const char *name);

/* Check a request against its row; op may be NULL. Unknown fields are refused: one may be an
 * important field, misspelt. Errors: PFS_EINVAL. */
int pfs_operation_check(const struct pfs_operation *op, const json_t *request) PFS_MUST_USE;
/* Whether the request may change the volume. True for an unknown operation. */
bool pfs_request_changes(const json_t *request);
/* Whether the request has no fields except "op", a scope (scope.h), and those in the
 * blank-separated list `fields`. */
bool pfs_request_within(const json_t *request, const char *fields);

/* Check that a field has this type, or is missing. Errors: PFS_EINVAL. */
int pfs_arg_check(const json_t *request, const char *key, enum pfs_field_type type) PFS_MUST_USE;
/* Whether a field is there, and not null. */
bool pfs_arg_given(const json_t *request, const char *key);
/* A field's text, borrowed; NULL if it is missing. */
const char *pfs_arg_text(const json_t *request, const char *key);
/* Set *value if the field is given, and return whether it is. */
bool pfs_arg_uint(const json_t *request, const char *key, uint64_t *value);
/* Resolve the point in history that the field `key` names; if the field is missing, the default
 * branch's head. The point must be within the request's scope (scope.h). */
int pfs_arg_point(struct pfs_volume *vol, const json_t *request, const char *key,
                  struct pfs_point *out) PFS_MUST_USE;

/* Set a field to a branch's name, or to null if it has none. */
void pfs_json_set_branch(json_t *j, const char *key, const struct pfs_catalog *c, uint32_t id);
/* Add fields to j that say whether the point in the request's field `key` was rounded and, if so,
 * which point was requested. */
void pfs_json_set_rounded(json_t *j, const json_t *request, const char *key,
                          const struct pfs_point *point);
/* Add the fields of a clone's answer. */
struct pfs_clone_stats;
void pfs_json_set_clone(json_t *j, const struct pfs_clone_stats *stats);

#endif
