/* The version that the programs print. */
#ifndef PFS_BASE_PROGRAM_VERSION_H
#define PFS_BASE_PROGRAM_VERSION_H

#ifndef PFS_VERSION
#define PFS_VERSION "0.9"
#endif

#endif
