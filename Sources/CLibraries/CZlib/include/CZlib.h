// gzip compression with zlib.
#ifndef WARBLER_CZLIB_H
#define WARBLER_CZLIB_H
#include <stddef.h>

/// Compresses `count` bytes into `packed`. Returns the compressed size, or 0 if `capacity` is too
/// small. Level 1 is fastest and level 9 compresses best. The function allocates about 256 KiB and
/// frees it before returning.
size_t WGZ_pack(const void *bytes, size_t count, void *packed, size_t capacity, int level);

/// Expands gzip, zlib or raw deflate data, and returns the number of bytes written. The function
/// stops when `capacity` is reached, and at the first missing or invalid byte.
size_t WGZ_unpack(const void *packed, unsigned count, void *bytes, unsigned capacity);
#endif
