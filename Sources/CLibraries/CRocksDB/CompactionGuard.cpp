#include "CompactionGuard.h"

#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

namespace warbler {

using rocksdb::ColumnFamilyHandle;
using rocksdb::DB;
using rocksdb::FSWritableFile;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using std::chrono::steady_clock;

namespace {

const char* const kCanceled = "compaction canceled for lack of temporary space; enlarge the disk";
// A compaction still gets a quarter of a core that it shares with a busy thread.
constexpr int kNiceness = 5;
// The space for other writes until RocksDB has deleted the output of a canceled compaction.
constexpr uint64_t kMarginBytes = 16 << 20;
constexpr std::chrono::minutes kPauseMax{10};

// The compaction that this thread runs. RocksDB calls the listener on the same thread.
thread_local struct {
    std::string directory;
    uint64_t initial_free_bytes = 0;
    std::string output_path;
} compaction;

dev_t DeviceOf(const std::string& directory) {
    struct stat metadata;
    return stat(directory.c_str(), &metadata) == 0 ? metadata.st_dev : 0;
}

// The memtables of all open databases. It is never destroyed, because compactions can outlive main.
struct Memtables {
    struct Entry {
        dev_t device;
        std::shared_ptr<rocksdb::WriteBufferManager> buffers;
    };
    std::mutex mutex;
    std::map<const CompactionGuard*, Entry> entries;

    uint64_t BytesOn(dev_t device) {
        std::lock_guard lock(mutex);
        uint64_t sum = 0;
        for (const auto& [guard, entry] : entries) {
            if (entry.device == device) sum += entry.buffers->memory_usage();
        }
        return sum;
    }
};
Memtables& memtables = *new Memtables;

class OutputFile : public rocksdb::FSWritableFileOwnerWrapper {
 public:
    using FSWritableFileOwnerWrapper::Append;
    using FSWritableFileOwnerWrapper::FSWritableFileOwnerWrapper;

    IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                    IODebugContext* debug) override {
        const uint64_t needed = data.size() + memtables.BytesOn(device_) + margin_;
        if (FreeBytes(directory_) < needed) return IOStatus::IOError(kCanceled);
        return target()->Append(data, options, debug);
    }

 private:
    const std::string directory_ = compaction.directory;
    const dev_t device_ = DeviceOf(directory_);
    // A small compaction must be able to free space even if less than the usual margin is left.
    const uint64_t margin_ = std::min(kMarginBytes, compaction.initial_free_bytes / 2);
};

class GuardedFileSystem : public rocksdb::FileSystemWrapper {
 public:
    using FileSystemWrapper::FileSystemWrapper;

    const char* Name() const override { return "WarblerGuardedFileSystem"; }

    IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                             std::unique_ptr<FSWritableFile>* result,
                             IODebugContext* debug) override {
        const bool is_output = path == std::exchange(compaction.output_path, "");
        IOStatus status = target()->NewWritableFile(path, options, result, debug);
        if (status.ok() && is_output) *result = std::make_unique<OutputFile>(std::move(*result));
        return status;
    }
};

}  // namespace

uint64_t FreeBytes(const std::string& directory) {
    struct statvfs disk;
    if (statvfs(directory.c_str(), &disk) != 0) return UINT64_MAX;
    return uint64_t{disk.f_bavail} * disk.f_frsize;
}

std::shared_ptr<rocksdb::FileSystem> CompactionGuard::Wrap(
    std::shared_ptr<rocksdb::FileSystem> files) {
    return std::make_shared<GuardedFileSystem>(files);
}

bool CompactionGuard::IsCancellation(const rocksdb::Status& status) {
    return status.ToString().find(kCanceled) != std::string::npos;
}

void CompactionGuard::Start(DB* db, std::vector<ColumnFamilyHandle*> families) {
    const Memtables::Entry entry{DeviceOf(db->GetName()), db->GetDBOptions().write_buffer_manager};
    thread_ = std::thread([this, db, families] { PauseCanceled(db, families); });
    std::lock_guard lock(memtables.mutex);
    memtables.entries[this] = entry;
}

void CompactionGuard::Stop() {
    {
        std::scoped_lock lock(mutex_, memtables.mutex);
        stopped_ = true;
        memtables.entries.erase(this);
    }
    changed_.notify_one();
    if (thread_.joinable()) thread_.join();
}

void CompactionGuard::OnCompactionBegin(DB* db, const rocksdb::CompactionJobInfo&) {
    // On Linux, this lowers the priority of only this thread, which runs nothing but compactions.
    [[maybe_unused]] thread_local const int niceness = nice(kNiceness);
    compaction.initial_free_bytes = FreeBytes(db->GetName());
}

void CompactionGuard::OnTableFileCreationStarted(const rocksdb::TableFileCreationBriefInfo& table) {
    if (table.reason != rocksdb::TableFileCreationReason::kCompaction) return;
    compaction.output_path = table.file_path;
    compaction.directory = table.db_name;
}

void CompactionGuard::OnCompactionCompleted(DB*, const rocksdb::CompactionJobInfo& job) {
    const bool is_manual = job.compaction_reason == rocksdb::CompactionReason::kManualCompaction;
    if (is_manual || !IsCancellation(job.status)) return;
    std::lock_guard lock(mutex_);
    requested_[job.cf_id] = {compaction.initial_free_bytes / 2 * 3, steady_clock::now() + kPauseMax};
    changed_.notify_one();
}

void CompactionGuard::OnBackgroundError(rocksdb::BackgroundErrorReason, rocksdb::Status* status) {
    if (IsCancellation(*status)) *status = rocksdb::Status::OK();
}

// Without a pause, RocksDB would repeat the compaction every second and slow down writes. A listener
// cannot change options itself, because that waits for writers, which may wait for its thread.
void CompactionGuard::PauseCanceled(DB* db, const std::vector<ColumnFamilyHandle*>& families) {
    const auto set_paused = [&](uint32_t id, const char* value) {
        db->SetOptions(families[id], {{"disable_auto_compactions", value}}).PermitUncheckedError();
    };
    const auto has_work = [&] { return stopped_ || !requested_.empty(); };
    std::map<uint32_t, Pause> pauses;
    while (true) {
        std::unique_lock lock(mutex_);
        if (pauses.empty()) changed_.wait(lock, has_work);
        changed_.wait_for(lock, std::chrono::seconds(1), has_work);
        if (stopped_) return;
        const auto requested = std::exchange(requested_, {});
        lock.unlock();
        for (const auto& [id, pause] : requested) {
            set_paused(id, "true");
            pauses[id] = pause;
        }
        for (const auto& [id, pause] : std::exchange(pauses, {})) {
            if (FreeBytes(db->GetName()) > pause.free_bytes || steady_clock::now() > pause.end) {
                set_paused(id, "false");
            } else {
                pauses[id] = pause;
            }
        }
    }
}

}  // namespace warbler
