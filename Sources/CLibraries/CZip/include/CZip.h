// Reading of zip files with libzip.
#ifndef WARBLER_CZIP_H
#define WARBLER_CZIP_H
#include <stdbool.h>
#include <zip.h>

/// Returns whether an entry is a symbolic link.
bool WZIP_is_link(zip_t *_Nonnull zip, zip_uint64_t index);
#endif
