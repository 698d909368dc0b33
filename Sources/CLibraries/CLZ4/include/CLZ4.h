// LZ4 block compression from liblz4, which RocksDB already links.
#ifndef WARBLER_CLZ4_H
#define WARBLER_CLZ4_H
#include <lz4.h>
#endif
