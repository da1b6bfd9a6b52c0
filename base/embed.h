/* Puts a file of the source tree into the program, as a string. The Makefile must name the file as
 * a prerequisite of the object. */
#ifndef PFS_BASE_EMBED_H
#define PFS_BASE_EMBED_H

#define PFS_EMBED(name, path)                                                                      \
    __asm__(".pushsection .rodata\n" #name ": .incbin \"" path "\"\n.byte 0\n.popsection");        \
    extern const char(name)[] __attribute__((visibility("hidden")))

#endif
