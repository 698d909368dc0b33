// Keeps compactions from filling the disk (Specs/Operate/Disk.md).
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/file_system.h>
#include <rocksdb/listener.h>
#include <rocksdb/write_buffer_manager.h>

#include <chrono>
#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

namespace warbler {

// Returns the free space of a directory's disk, or the largest value if it is unknown.
uint64_t FreeBytes(const std::string& directory);

// A listener that cancels a manual or automatic compaction before it uses the space that flushes
// need. The database stays writable. It must be the first listener of its database.
//
// RocksDB's SstFileManager assumes that the output is as large as the input, so it would also refuse
// the compactions that free space.
class CompactionGuard : public rocksdb::EventListener {
 public:
    // Returns the file system that the database must use. It rejects the writes of a compaction.
    static std::shared_ptr<rocksdb::FileSystem> Wrap(std::shared_ptr<rocksdb::FileSystem> files);
    static bool IsCancellation(const rocksdb::Status& status);

    // Reserves space for the memtables of the open database, and starts the thread that pauses
    // canceled automatic compactions. `families` is indexed by ID.
    void Start(rocksdb::DB* db, std::vector<rocksdb::ColumnFamilyHandle*> families);
    // Must be called before the database is closed.
    void Stop();

    void OnCompactionBegin(rocksdb::DB* db, const rocksdb::CompactionJobInfo&) override;
    void OnTableFileCreationStarted(const rocksdb::TableFileCreationBriefInfo& table) override;
    void OnCompactionCompleted(rocksdb::DB*, const rocksdb::CompactionJobInfo& job) override;
    void OnBackgroundError(rocksdb::BackgroundErrorReason, rocksdb::Status* status) override;

 private:
    void PauseCanceled(rocksdb::DB* db, const std::vector<rocksdb::ColumnFamilyHandle*>& families);

    // A pause of automatic compactions, which ends at this free space or at this time.
    struct Pause {
        uint64_t free_bytes;
        std::chrono::steady_clock::time_point end;
    };

    std::thread thread_;
    std::mutex mutex_;
    std::condition_variable changed_;
    std::map<uint32_t, Pause> requested_;  // by family ID
    bool stopped_ = false;
};

}  // namespace warbler
