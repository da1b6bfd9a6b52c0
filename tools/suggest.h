/* Finds the commands that a user may have meant by one that doesn't exist. The first of these steps
 * that finds any decides:
 *
 *     step                            typed                suggested
 *     a guess from another tool       db connect           db url
 *     another word for the verb       dev down             dev stop
 *     a first word too many           dev web              web
 *     a first word missing            rename               branch rename, snapshot rename
 *     a mistyped word                 dev rest, brnach ls  dev reset, branch list
 *
 * An unknown word is never taken for the name of something to create, and a command that deletes or
 * replaces data is suggested only for its own verb, a word that means the same, or one wrong
 * letter. */
#ifndef PFS_TOOLS_SUGGEST_H
#define PFS_TOOLS_SUGGEST_H

#include "apps/cli/cmd.h"

#define CMD_SUGGESTIONS_MAX 4

struct cmd_suggestions {
    const struct cmd *cmds[CMD_SUGGESTIONS_MAX];
    unsigned n;
    const char *advice; /* a sentence, or NULL */
};

/* second: the word after the first, or "". */
struct cmd_suggestions cmd_suggest(const char *first, const char *second);

#endif
