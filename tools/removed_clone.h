/* The command `pagefs clone` of version 0.8 is gone. Scripts and habits still use it, so pagefs
 * translates such a command line, and prints the result without running it. */
#ifndef PFS_TOOLS_REMOVED_CLONE_H
#define PFS_TOOLS_REMOVED_CLONE_H

/* Print on standard error what replaces this command line, or all replacements if it is incomplete.
 * argv[0] is "clone". Reorders argv. Returns the exit code, which is always CMD_USAGE. */
int cmd_explain_clone(int argc, char **argv);

#endif
