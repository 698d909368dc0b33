#include "CZlib.h"

#include <limits.h>
#include <string.h>
#include <zlib.h>

/// The maximum window size in bits, plus 16 to select the gzip header and trailer.
static const int window = 15 + 16;

size_t WGZ_pack(const void *bytes, size_t count, void *packed, size_t capacity, int level) {
    if (count > UINT_MAX || capacity > UINT_MAX) return 0;
    z_stream stream;
    memset(&stream, 0, sizeof stream);
    if (deflateInit2(&stream, level, Z_DEFLATED, window, 8, Z_DEFAULT_STRATEGY) != Z_OK) return 0;
    stream.next_in = (Bytef *)bytes;
    stream.avail_in = (uInt)count;
    stream.next_out = packed;
    stream.avail_out = (uInt)capacity;
    int result = deflate(&stream, Z_FINISH);
    size_t written = stream.total_out;
    deflateEnd(&stream);
    return result == Z_STREAM_END ? written : 0;
}

static size_t unpack(const void *packed, unsigned count, void *bytes, unsigned capacity, int bits) {
    z_stream stream = {
        .next_in = (Bytef *)packed, .avail_in = count, .next_out = bytes, .avail_out = capacity};
    if (inflateInit2(&stream, bits) != Z_OK) return 0;
    inflate(&stream, Z_SYNC_FLUSH);
    inflateEnd(&stream);
    return capacity - stream.avail_out;
}

size_t WGZ_unpack(const void *packed, unsigned count, void *bytes, unsigned capacity) {
    // Adding 32 detects a gzip or zlib header, and a negative size expects no header.
    size_t written = unpack(packed, count, bytes, capacity, MAX_WBITS + 32);
    return written ? written : unpack(packed, count, bytes, capacity, -MAX_WBITS);
}
