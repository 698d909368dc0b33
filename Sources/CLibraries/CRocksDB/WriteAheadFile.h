// Write-ahead files that are preallocated with zeros (Specs/Formats/EncryptedFile.md).
#pragma once

#include <rocksdb/file_system.h>

#include <memory>
#include <string>

namespace warbler {

// A write-ahead file that writes zero padding ahead of its data.
//
// Syncing a file that has grown also writes its inode and the file system's journal. With padding
// written in bulk, most syncs find their blocks already allocated. This layer is below the cipher,
// because encrypting zeros would reveal the key stream.
class WriteAheadFile : public rocksdb::FSWritableFileOwnerWrapper {
 public:
    // The file must be new and empty.
    explicit WriteAheadFile(std::unique_ptr<rocksdb::FSWritableFile> file);

    rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                             rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                             const rocksdb::DataVerificationInfo&,
                             rocksdb::IODebugContext* debug) override {
        return Append(data, options, debug);
    }
    rocksdb::IOStatus Truncate(uint64_t size, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;
    // Truncates the padding and closes the file.
    rocksdb::IOStatus Close(const rocksdb::IOOptions& options,
                            rocksdb::IODebugContext* debug) override;
    // Disables preallocation in the underlying file, because the padding replaces it.
    void PrepareWrite(size_t, size_t, const rocksdb::IOOptions&,
                      rocksdb::IODebugContext*) override {}
    uint64_t GetFileSize(const rocksdb::IOOptions&, rocksdb::IODebugContext*) override {
        return end_;
    }

 private:
    uint64_t end_ = 0;   // the end of the appended data
    uint64_t size_ = 0;  // the file size, including padding
    std::string bytes_;  // the buffer for one write
    bool was_large_ = false;
};

// Finds the end of the data in a write-ahead file, which may be open or left over from a crash.
rocksdb::IOStatus EndOfWriteAheadFile(rocksdb::FileSystem& files, const std::string& path,
                                      uint64_t* end);

}  // namespace warbler
