/* The help that `pagefs` prints without arguments: a few commands that suit the working
 * directory. */
#ifndef PFS_TOOLS_FIRST_STEPS_H
#define PFS_TOOLS_FIRST_STEPS_H

struct first_steps {
    const char *heading;
    const char *commands[12]; /* the commands' names; NULL-terminated */
};

/* Choose the commands to suggest, by inspecting the working directory. This mounts nothing, starts
 * nothing, and doesn't use the network. */
const struct first_steps *first_steps_here(void);

#endif
