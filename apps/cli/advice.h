/* Makes the commands that pagefs suggests safe to paste: each one names its volume, so that it
 * can't act on another one in a shell with a different directory or $PAGEFS_VOLUME.
 *
 * Messages are written without the volume, since most come from libraries, mounts and pageservers,
 * which don't know what the user calls it. It is added when the message is printed:
 *
 *     stop it with `pagefs pg stop dev`           stop it with `pagefs pg stop dev -V /srv/pg`
 *     make room: pagefs retention -t 1h; ...      make room: pagefs retention -t 1h -V /srv/pg; ...
 *     it wasn't made by `pagefs pg replica`       unchanged: without its operand, it is only a name
 *
 * So a message has to put a command between backticks; or else begin it at the start of a line or
 * after one of : ; ( and end it with the line, or with one of ; , . ( ) outside a word. Errors and
 * notices are printed this way by themselves; other output needs cmd_advise().
 *
 * The user's text stays as it is: what repeats an argument of the program, and what is between
 * single quotes. So a message has to quote the names that the user hasn't typed. */
#ifndef PFS_APPS_CLI_ADVICE_H
#define PFS_APPS_CLI_ADVICE_H

#include <stdio.h>

/* What a printed command should call a volume: what the user has typed, which may be NULL, if that
 * means the same everywhere, and otherwise `found`, the result of pfs_find_volume(). */
const char *cmd_volume_name(const char *typed, const char *found);

/* From now on, remember the first volume that this process finds, and name it in notices.
 * Ownership: borrows the program's argv for good. */
void cmd_advice_enable(char *const *argv);
/* The name of that volume, or NULL if none was found yet. Threads: any. */
const char *cmd_advice_volume(void);

/* Like fprintf(), but the commands in the text name that volume, or else the placeholder VOLUME. */
void cmd_advise(FILE *to, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Print a text whose commands are about the given volume. */
void cmd_advise_about(FILE *to, const char *volume, const char *text);

#endif
