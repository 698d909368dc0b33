#include "NoLinksFileSystem.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

namespace warbler {

using rocksdb::FileOptions;
using rocksdb::FSWritableFile;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

namespace {

struct Descriptor {
    const int value;
    ~Descriptor() {
        if (value >= 0) close(value);
    }
};

std::string Parent(const std::string& path) {
    const size_t slash = path.rfind('/');
    return slash == std::string::npos ? "." : path.substr(0, slash);
}

IOStatus WriteError(bool is_full, const std::string& path, const char* reason) {
    if (!is_full) return IOStatus::IOError(path, reason);
    IOStatus status = IOStatus::NoSpace(path, reason);
    // RocksDB's own file system sets this flag too.
    status.SetRetryable(true);
    return status;
}

IOStatus RefuseLinks(const std::string& path) {
    for (const std::string& entry : {Parent(path), path}) {
        struct stat metadata;
        if (lstat(entry.c_str(), &metadata) == 0 && S_ISLNK(metadata.st_mode)) {
            return IOStatus::IOError(entry, "a database must not contain a symbolic link");
        }
    }
    return IOStatus::OK();
}

// A file that was opened through /proc. It adds its real path to errors.
class NamedFile : public rocksdb::FSWritableFileOwnerWrapper {
 public:
    NamedFile(std::unique_ptr<FSWritableFile> file, std::string path)
        : FSWritableFileOwnerWrapper(std::move(file)), path_(std::move(path)) {}

    using FSWritableFileOwnerWrapper::Append;
    using FSWritableFileOwnerWrapper::PositionedAppend;
    IOStatus Append(const Slice& data, const IOOptions& options, IODebugContext* debug) override {
        return Named(target()->Append(data, options, debug));
    }
    IOStatus PositionedAppend(const Slice& data, uint64_t offset, const IOOptions& options,
                              IODebugContext* debug) override {
        return Named(target()->PositionedAppend(data, offset, options, debug));
    }
    IOStatus Sync(const IOOptions& options, IODebugContext* debug) override {
        return Named(target()->Sync(options, debug));
    }
    IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override {
        return Named(target()->Fsync(options, debug));
    }

 private:
    IOStatus Named(IOStatus status) const {
        if (!status.IsIOError() || status.getState() == nullptr) return status;
        return WriteError(status.IsNoSpace(), path_, status.getState());
    }

    const std::string path_;
};

class NoLinks : public rocksdb::FileSystemWrapper {
 public:
    NoLinks() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}

    const char* Name() const override { return "WarblerNoLinksFileSystem"; }

    IOStatus NewWritableFile(const std::string& path, const FileOptions& options,
                             std::unique_ptr<FSWritableFile>* result, IODebugContext*) override {
        return OpenForWriting(path, /*is_new=*/true, options, result);
    }
    IOStatus ReopenWritableFile(const std::string& path, const FileOptions& options,
                                std::unique_ptr<FSWritableFile>* result, IODebugContext*) override {
        return OpenForWriting(path, /*is_new=*/false, options, result);
    }
    IOStatus NewSequentialFile(const std::string& path, const FileOptions& options,
                               std::unique_ptr<rocksdb::FSSequentialFile>* result,
                               IODebugContext* debug) override {
        IOStatus status = RefuseLinks(path);
        return status.ok() ? target()->NewSequentialFile(path, options, result, debug) : status;
    }
    IOStatus NewRandomAccessFile(const std::string& path, const FileOptions& options,
                                 std::unique_ptr<rocksdb::FSRandomAccessFile>* result,
                                 IODebugContext* debug) override {
        IOStatus status = RefuseLinks(path);
        return status.ok() ? target()->NewRandomAccessFile(path, options, result, debug) : status;
    }
    IOStatus LockFile(const std::string& path, const IOOptions& options, rocksdb::FileLock** lock,
                      IODebugContext* debug) override {
        IOStatus status = RefuseLinks(path);
        return status.ok() ? target()->LockFile(path, options, lock, debug) : status;
    }
    IOStatus DeleteFile(const std::string& path, const IOOptions& options,
                        IODebugContext* debug) override {
        IOStatus status = RefuseLinks(path);
        return status.ok() ? target()->DeleteFile(path, options, debug) : status;
    }

 private:
    IOStatus OpenForWriting(const std::string& path, bool is_new, const FileOptions& options,
                            std::unique_ptr<FSWritableFile>* result) {
        constexpr int kFlags = O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
        const std::string parent = Parent(path);
        const std::string name = path.substr(path.rfind('/') + 1);
        const Descriptor directory{open(parent.c_str(), O_RDONLY | O_DIRECTORY | kFlags)};
        if (directory.value < 0) return IOStatus::IOError(parent, strerror(errno));
        // An existing entry is replaced and not truncated, because it may be a hard link.
        if (is_new) unlinkat(directory.value, name.c_str(), 0);
        const Descriptor file{openat(directory.value, name.c_str(),
                                     O_WRONLY | O_CREAT | (is_new ? O_EXCL : 0) | kFlags, 0600)};
        if (file.value < 0) return WriteError(errno == ENOSPC, path, strerror(errno));
        // RocksDB accepts only a path. This path always refers to the open file.
        const std::string opened = "/proc/self/fd/" + std::to_string(file.value);
        IOStatus status = is_new ? target()->NewWritableFile(opened, options, result, nullptr)
                                 : target()->ReopenWritableFile(opened, options, result, nullptr);
        if (status.ok()) *result = std::make_unique<NamedFile>(std::move(*result), path);
        return status;
    }
};

}  // namespace

std::shared_ptr<rocksdb::FileSystem> NoLinksFileSystem() { return std::make_shared<NoLinks>(); }

}  // namespace warbler
