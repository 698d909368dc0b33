// The state of one open database behind the C API.
#pragma once

#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/options.h>
#include <rocksdb/statistics.h>
#include <rocksdb/version.h>

#if ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR < 708
#error "Warbler requires RocksDB 7.8 or later."
#endif

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <string>
#include <unordered_set>
#include <vector>

#include "CompactionGuard.h"
#include "EncryptedFileSystem.h"
#include "FileCipher.h"
#include "InfoLog.h"
#include "InsertHint.h"
#include "Result.h"
#include "include/CRocksDB.h"

struct wdb_snapshot {
    const rocksdb::Snapshot* snapshot;   // null once the store is closed
};

struct wdb {
    std::string path;
    bool use_wal = true;
    bool read_only = false;
    bool atomic_flush = false;
    std::shared_ptr<warbler::Callbacks> callbacks;
    std::shared_ptr<warbler::Keyring> keyring;
    std::shared_ptr<warbler::EncryptedFileSystem> file_system;
    // Must outlive the database, because all of the database's files were opened through it.
    std::unique_ptr<rocksdb::Env> owned_env;
    rocksdb::Env* env = nullptr;
    std::shared_ptr<rocksdb::Cache> cache;
    std::shared_ptr<rocksdb::Statistics> statistics;
    std::shared_ptr<warbler::BackgroundErrorListener> error_listener;
    std::shared_ptr<warbler::CompactionGuard> compaction_guard;

    std::unique_ptr<rocksdb::DB> db;
    std::vector<rocksdb::ColumnFamilyHandle*> families;   // by ID; null for an unused ID
    // Families that a read-only open requested but that do not exist yet. They read as empty.
    std::unordered_set<uint32_t> absent;
    // Above zero while a range deletion may reach a memtable (InsertHint.h).
    std::shared_ptr<std::atomic<int>> hints_paused = std::make_shared<std::atomic<int>>(0);

    // The first failed write, flush or sync. RocksDB aborts if a failed write-ahead log is written
    // again, and the contents of such a log cannot be trusted anyway.
    std::atomic<bool> failed{false};
    std::mutex failure_mutex;
    rocksdb::Status failure;

    // Every call holds this lock in shared mode. Closing holds it exclusively.
    std::shared_mutex close_mutex;
    std::atomic<bool> closed{false};
    std::mutex snapshot_mutex;
    std::unordered_set<wdb_snapshot*> snapshots;

    ~wdb();
    rocksdb::ColumnFamilyHandle* Family(uint32_t id) const {
        return id < families.size() ? families[id] : nullptr;
    }
    std::vector<rocksdb::ColumnFamilyHandle*> LiveFamilies() const;
    rocksdb::Status Flush(bool wait);
};

namespace warbler {

rocksdb::Status OpenStore(const wdb_options& options, wdb* store);
rocksdb::Status CloseStore(wdb* store, bool flush);

struct BatchRow;

// Checks that a batch parses, has the declared count and names only open families. RocksDB checks
// this too, but only after writing the batch to its log. Sets `has_range` if the batch deletes a
// range, and collects the batch's rows if `rows` is not NULL.
rocksdb::Status CheckBatch(const uint8_t* rep, size_t count, const wdb& store, bool* has_range,
                           std::vector<BatchRow>* rows);

inline rocksdb::Slice SliceOf(const uint8_t* bytes, size_t count) {
    return count == 0 ? rocksdb::Slice()
                      : rocksdb::Slice(reinterpret_cast<const char*>(bytes), count);
}

// Stores `status` if it is the first failure, and returns it unchanged.
rocksdb::Status RecordFailure(wdb* store, const rocksdb::Status& status);

// Runs `body` if the store is open, and returns WDB_CLOSED otherwise.
template <typename Body>
wdb_result WithOpenStore(wdb* store, Body body) {
    return Guarded([&]() -> wdb_result {
        if (store->closed.load(std::memory_order_acquire)) {
            return MakeResult(WDB_CLOSED, "the store is closed");
        }
        std::shared_lock lock(store->close_mutex);
        if (store->db == nullptr) return MakeResult(WDB_CLOSED, "the store is closed");
        return MakeResult(body());
    });
}

// Like WithOpenStore, for a call that may write. After a failed write, it returns that failure.
template <typename Body>
wdb_result WithWritableStore(wdb* store, Body body) {
    return WithOpenStore(store, [&]() -> rocksdb::Status {
        if (store->failed.load(std::memory_order_acquire)) {
            std::lock_guard lock(store->failure_mutex);
            return store->failure;
        }
        return body();
    });
}

}  // namespace warbler
