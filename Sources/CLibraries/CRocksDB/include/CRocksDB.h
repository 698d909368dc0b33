// A C API for RocksDB and its encrypting file system (Specs/Formats/EncryptedFile.md).
//
// Rules of this API:
// - No call throws, and no input causes an abort. Debian builds RocksDB with assertions enabled, so
//   any input that could trigger one is rejected here first.
// - A result's message is allocated with malloc and must be freed with wdb_free. It may name files
//   but never keys. It is NULL when the code is WDB_OK.
// - Pointers passed to a callback are valid only during that call.
#ifndef WARBLER_CROCKSDB_H
#define WARBLER_CROCKSDB_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

enum {
    WDB_OK = 0,
    WDB_CORRUPTION = 1,
    WDB_IO_ERROR = 2,
    WDB_NO_SPACE = 3,
    WDB_WRONG_KEY = 4,
    WDB_UNKNOWN_EPOCH = 5,
    WDB_PLAINTEXT = 6,
    WDB_BUSY = 7,
    WDB_INVALID = 8,
    WDB_CLOSED = 9,
    WDB_NOT_FOUND = 10,
};

typedef struct {
    int32_t code;
    char *message;
} wdb_result;

void wdb_free(void *pointer);
// Returns freed memory to the operating system. Reading and validating a log at startup needs far
// more memory than serving from it.
void wdb_return_free_memory(void);

// MARK: keys

enum { WDB_KEY_BYTES = 32, WDB_STORE_ID_BYTES = 16, WDB_EPOCHS_MAX = 256 };

// The class of a file's contents, which is an input to its key derivation.
enum {
    WDB_CLASS_TABLE = 1,
    WDB_CLASS_LOG = 2,
    WDB_CLASS_MANIFEST = 3,
};

// The data keys of one store by epoch, in memory that is excluded from swap and core dumps. It is
// thread-safe and reference-counted: every store opened with it holds a reference.
typedef struct wdb_keyring wdb_keyring;

// `authenticates` selects the only file format that is read and written: version 2 or version 1.
wdb_keyring *wdb_keyring_new(const uint8_t store_id[16], bool authenticates);
void wdb_keyring_free(wdb_keyring *ring);
// Adds a key, or confirms an identical one. Returns WDB_INVALID if the epoch already has a
// different key or the key ring is full.
wdb_result wdb_keyring_add(wdb_keyring *ring, uint32_t epoch, const uint8_t key[32]);
// New files are written under this epoch from now on.
wdb_result wdb_keyring_set_current(wdb_keyring *ring, uint32_t epoch);
// Removes and wipes a key. Returns WDB_INVALID for the current key.
wdb_result wdb_keyring_remove(wdb_keyring *ring, uint32_t epoch);
uint32_t wdb_keyring_current(const wdb_keyring *ring);
// Converts the files of a closed database from format version 1 to version 2.
wdb_result wdb_authenticate_files(const wdb_keyring *ring, const char *path);

// MARK: opening

typedef struct wdb wdb;

enum { WDB_COMPRESS_NONE = 0, WDB_COMPRESS_LZ4 = 1, WDB_COMPRESS_ZSTD = 2 };
enum { WDB_RECOVER_POINT_IN_TIME = 0, WDB_RECOVER_TORN_TAIL = 1, WDB_RECOVER_ABSOLUTE = 2 };

typedef struct {
    const char *name;
    uint32_t id;
    uint8_t compression;
    uint8_t bloom_bits_per_key;          // 0: no filter
    uint8_t insert_hint_prefix_bytes;    // 0: none; keys that share it are inserted in order
    bool disable_auto_compaction;
    uint32_t block_bytes;
    uint64_t write_buffer_bytes;         // 0: the store's default
    bool memtable_filter;                // detects absent keys without a memtable search
    uint32_t level_zero_files;           // flushes before a compaction; 0: 4, at most 64
    uint64_t level_one_bytes;            // 0: 64 MiB
    uint64_t table_bytes;                // the size of a compacted file; 0: 16 MiB
} wdb_family;

typedef struct {
    const char *path;
    const wdb_family *families;          // all of them, `default` included
    size_t family_count;
    wdb_keyring *keyring;                // NULL: unencrypted files, for benchmarks only
    bool create_if_missing;
    bool use_wal;
    bool atomic_flush;
    bool single_writer;
    bool read_only;
    uint8_t wal_recovery;
    int32_t max_open_files;
    int32_t background_jobs;
    uint64_t cache_bytes;
    uint64_t write_buffer_bytes;         // the total for all families
    uint64_t wal_bytes_max;
    uint8_t log_level;                   // 0 debug, 1 info, 2 warning, 3 error
    void *context;
    void (*log)(void *context, uint8_t level, const char *text, size_t count);
    // A flush, compaction or MANIFEST write failed in the background; the store refuses writes.
    void (*background_error)(void *context, int32_t code, const char *text);
    // Called once, after the last callback. It is also called when opening fails.
    void (*release)(void *context);
} wdb_options;

wdb_result wdb_open(const wdb_options *options, wdb **out);
// Waits for calls in flight, then closes the store. With `flush`, all writes are durable
// afterwards. Without it, only synced or flushed writes are durable, as after a crash. Later calls
// return WDB_CLOSED. The handle stays valid until wdb_release.
wdb_result wdb_close(wdb *db, bool flush);
void wdb_release(wdb *db);

// MARK: reading and writing

// Applies `rep`, a RocksDB write batch. The whole batch is validated before any of it is applied.
wdb_result wdb_write(wdb *db, const uint8_t *rep, size_t count, bool sync);

typedef struct wdb_snapshot wdb_snapshot;
// Returns NULL if the store is closed. A snapshot may outlive wdb_close, but not wdb_release.
wdb_snapshot *wdb_snapshot_new(wdb *db);
void wdb_snapshot_free(wdb *db, wdb_snapshot *snapshot);
// Reports the sequence numbers of the last write and of the oldest snapshot. They are equal if
// there is no snapshot. A closed store leaves both unchanged.
void wdb_sequence_numbers(wdb *db, uint64_t *latest, uint64_t *oldest_snapshot);

typedef void (*wdb_value_fn)(void *context, size_t index, const uint8_t *value, size_t count);

// Calls `found` once if the key exists. A NULL snapshot reads the latest state.
wdb_result wdb_get(wdb *db, const wdb_snapshot *snapshot, uint32_t family, const uint8_t *key,
                   size_t count, void *context, wdb_value_fn found);
// `keys` contains the concatenated keys. Calls `found` for each key that exists.
wdb_result wdb_multi_get(wdb *db, const wdb_snapshot *snapshot, uint32_t family,
                         const uint8_t *keys, const size_t *counts, size_t key_count,
                         void *context, wdb_value_fn found);

typedef bool (*wdb_row_fn)(void *context, const uint8_t *key, size_t key_count,
                           const uint8_t *value, size_t value_count);
// Scans lower ≤ key < upper. An empty `upper` means no upper bound. `row` returns false to stop.
wdb_result wdb_scan(wdb *db, const wdb_snapshot *snapshot, uint32_t family, const uint8_t *lower,
                    size_t lower_count, const uint8_t *upper, size_t upper_count, bool reverse,
                    void *context, wdb_row_fn row);

// MARK: maintenance

// Flushes all families together.
wdb_result wdb_flush(wdb *db, bool wait);
wdb_result wdb_compact_range(wdb *db, uint32_t family, const uint8_t *lower, size_t lower_count,
                             const uint8_t *upper, size_t upper_count, bool bottommost);
wdb_result wdb_checkpoint(wdb *db, const char *path);
// Reads every table completely and verifies its keyed checksum. In an unencrypted store, verifies
// the block checksums instead.
wdb_result wdb_verify_checksums(wdb *db);
wdb_result wdb_ingest(wdb *db, uint32_t family, const char *const *paths, size_t count);
// Flushes, then rewrites every table that is not under the key ring's current epoch.
wdb_result wdb_rewrite_old_epochs(wdb *db);

typedef struct wdb_table wdb_table;
wdb_result wdb_table_new(wdb *db, uint32_t family, const char *path, wdb_table **out);
wdb_result wdb_table_put(wdb_table *table, const uint8_t *key, size_t key_count,
                         const uint8_t *value, size_t value_count);
// Finishes the file, which is synced if the result is WDB_OK. Always frees the writer. If `keep` is
// false, deletes the file instead.
wdb_result wdb_table_finish(wdb_table *table, bool keep);

// Scans the latest rows of one table file from `lower` on, ignoring all other tables. Returns
// WDB_CORRUPTION at the first corrupt block. Call it again with a greater `lower` to continue after
// that block.
wdb_result wdb_scan_table(wdb *db, uint32_t family, const char *path, const uint8_t *lower,
                          size_t lower_count, void *context, wdb_row_fn row);

// MARK: inspection

typedef struct {
    const char *name;
    uint32_t family;
    int32_t level;
    uint64_t bytes;
    uint64_t entries;
    uint64_t deletions;
    const uint8_t *smallest, *largest;
    size_t smallest_count, largest_count;
} wdb_live_file;
wdb_result wdb_live_files(wdb *db, void *context,
                          void (*file)(void *context, const wdb_live_file *file));

typedef struct {
    uint64_t wal_syncs;
    uint64_t wal_bytes;
    uint64_t bytes_written;
    uint64_t flushed_bytes;
    uint64_t compacted_bytes;
    uint64_t block_cache_hits;
    uint64_t block_cache_misses;
    uint64_t bloom_useful;
    uint64_t stall_micros;
    uint64_t memtable_bytes;
    uint64_t cache_bytes;
    uint64_t table_reader_bytes;
    uint64_t live_table_bytes;
    uint64_t pending_compaction_bytes;
    uint64_t background_errors;
    uint64_t keys_estimate;
} wdb_statistics;
wdb_result wdb_read_statistics(wdb *db, wdb_statistics *out);

typedef struct {
    const char *name;
    uint8_t file_class;                  // 0 when the file has no header
    bool encrypted;
    uint32_t epoch;
    uint64_t bytes;                      // on disk, header included
} wdb_stored_file;
// Lists the database files of a directory with their unauthenticated header fields. Needs no key.
wdb_result wdb_list_files(const char *path, void *context,
                          void (*file)(void *context, const wdb_stored_file *file));

// MARK: individual files of a database that is not open

// Streams the plaintext of one file in order. Pass a NULL key ring for an unencrypted store.
wdb_result wdb_read_file(const wdb_keyring *ring, const char *path, void *context,
                         void (*chunk)(void *context, const uint8_t *bytes, size_t count));
// Converts an offset in the plaintext of a write-ahead file to the position in the stored file.
wdb_result wdb_record_position(const wdb_keyring *ring, const char *path, uint64_t offset,
                               uint64_t *position);
// Creates and syncs a database file. Returns WDB_INVALID if the file already exists.
wdb_result wdb_write_file(const wdb_keyring *ring, const char *path, const uint8_t *bytes,
                          size_t count);
// Swaps the names of two directories on one file system, atomically if the file system supports it.
wdb_result wdb_exchange(const char *path, const char *other);

// Checks that a table file can be opened on its own, by reading its footer, index and properties.
wdb_result wdb_check_table(const wdb_keyring *ring, const char *path);

#ifdef __cplusplus
}
#endif
#endif
