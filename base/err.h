/* Errors: one table of codes, and the message of this thread's last error.
 *
 * A function that can fail returns int: 0, or a negative enum pfs_err. The function that detects
 * the failure sets the message with pfs_fail(); callers may prepend context with pfs_context().
 * Tools print the message, and the log shows it. Code never parses the message. Where a caller
 * needs more than the error code, the error also has a *reason* (enum pfs_reason) and a *subject*,
 * a string whose meaning depends on the reason. */
#ifndef PFS_BASE_ERR_H
#define PFS_BASE_ERR_H

enum pfs_err {
    PFS_OK = 0,
    PFS_ENOENT = -1,       /* no such key, name or object */
    PFS_EEXIST = -2,       /* the name is taken */
    PFS_ENOTDIR = -3,      /* a directory was needed */
    PFS_EISDIR = -4,       /* a directory was in the way */
    PFS_ENOTEMPTY = -5,    /* directory not empty */
    PFS_EINVAL = -6,       /* bad argument; nothing was done */
    PFS_ENAMETOOLONG = -7, /* name over 255 bytes */
    PFS_EFBIG = -8,        /* beyond the largest file */
    PFS_EMLINK = -9,       /* too many hard links */
    PFS_ENODATA = -10,     /* no such extended attribute */
    PFS_ERANGE = -11,      /* the caller's buffer is too small */
    PFS_ENXIO = -12,       /* no data (or hole) past this offset */
    PFS_EPERM = -13,       /* not allowed on this object */
    PFS_EACCES = -14,      /* the system denied access to one of our files */
    PFS_EROFS = -15,       /* opened read-only, or the writer was fenced */
    PFS_ENOSPC = -16,      /* the disk is full; nothing was changed, trying later may work */
    PFS_ENOMEM = -17,      /* out of memory, or a configured bound was reached */
    PFS_EIO = -18,         /* reading or writing failed; a failed sync is permanent */
    PFS_ECORRUPT = -19,    /* a checksum or structure in our own data is wrong */
    PFS_EVERSION = -20,    /* written by a newer format than this program knows */
    PFS_EBUSY = -21,       /* held by another process or still in use */
    PFS_ENOTSUP = -22,     /* not supported on this object */
    PFS_ETORN = -23,       /* journal: the valid records end here (not an error at the tail) */
    PFS_ELOOP = -24,       /* a rename would make a directory its own ancestor */
    PFS_EINTERNAL = -25,   /* an internal invariant is broken */
    PFS_EFENCED = -26,     /* a newer writer has taken over; permanent */
    /* canceled: the command was interrupted, or the program is shutting down. */
    PFS_ECANCELED = -27,
    PFS_ECHANGED = -28,  /* another process changed it first: a compare-and-swap was lost */
    PFS_EUNKNOWN = -29,  /* it may or may not have taken effect: the caller has to check */
    PFS_ESTALE = -30,    /* the file was deleted; its name may belong to another file by now */
    PFS_EAGAIN = -31,    /* not yet: do what the function's comment says, then try again */
    PFS_EDQUOT = -32,    /* a quota is used up; nothing was changed */
    PFS_ERR_LIMIT = -33, /* one past the last */
};

/* Machine-readable causes of errors, for callers that handle them specially. peer_error.h encodes
 * them for other processes. */
enum pfs_reason {
    PFS_REASON_NONE,
    PFS_REASON_UNKNOWN_OPERATION, /* the mount or pageserver is older than the request */
    PFS_REASON_UNKNOWN_FIELD,     /* the mount or pageserver is older than a field of the request */
    PFS_REASON_MAY_NOT_MANAGE,    /* the certificate lacks the right to manage */
    PFS_REASON_NOT_OWNER,         /* the pageserver is a standby; subject: the owner, if known */
    PFS_REASON_NOT_A_PAGESERVER,  /* another program listens at that address */
    PFS_REASON_COMMITS_WAIT,      /* Postgres lacks synchronous standbys */
    /* The message names branches or snapshots that the request didn't, and that a token may not be
     * allowed to see. Subject: these names, separated by slashes. */
    PFS_REASON_OTHER_NAMES,
    PFS_REASONS,
};

/* All that is known about an error besides its code. */
struct pfs_error {
    enum pfs_reason reason;
    char subject[512];
    char message[1024];
};

#define PFS_MUST_USE __attribute__((warn_unused_result))

/* An error's short name ("ENOSPC"), its description, and the errno that a file operation returns
 * for it. */
const char *pfs_err_name(int err);
const char *pfs_err_text(int err);
int pfs_err_errno(int err);

/* The code for an errno captured at a system call. */
int pfs_err_from_errno(int errnum) PFS_MUST_USE;

/* Set this thread's message and return err, so that one line both reports and fails. Control
 * characters and line breaks are quoted, since names and paths may contain them. */
int pfs_fail(int err, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Like pfs_fail(), with the code and text of an errno: "<message>: No space left on device". */
int pfs_fail_errno(int errnum, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* Like pfs_fail(), but the message has several lines: `title`, followed by `lines`, the output of
 * another program. */
int pfs_fail_lines(int err, const char *title, const char *lines);

/* Put "<context>: " in front of the message and return err. The reason stays. */
int pfs_context(int err, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* This thread's message; never NULL. Only meaningful after a call has failed. */
const char *pfs_err_message(void);

/* Give this thread's error a reason and a subject, which may be "", and return err:
 *
 *     return pfs_because(PFS_REASON_NOT_OWNER, address, pfs_fail(PFS_EAGAIN, ...)); */
int pfs_because(enum pfs_reason reason, const char *subject, int err);
/* Return the reason and the subject of this thread's last error. `err` must be that error's code,
 * or 0. */
enum pfs_reason pfs_err_reason(int err);
const char *pfs_err_subject(void);

/* Keep this thread's error across calls that may replace it, such as a cleanup. Returns err. */
struct pfs_error pfs_err_save(void);
int pfs_err_restore(int err, const struct pfs_error *saved);

#endif
