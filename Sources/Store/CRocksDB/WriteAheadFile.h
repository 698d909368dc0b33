// Write-ahead files, with room ahead of what is written (Specs/Reference/Formats/EncryptedFile.md).
#pragma once

#include <rocksdb/file_system.h>

#include <memory>
#include <string>

namespace warbler {

// To sync a file that has grown is to write its inode too, and the file system's journal. So zeros
// are written ahead, many at once, and most syncs find their blocks there. Below the cipher: to
// encrypt zeros would be to publish the key stream.
class WriteAheadFile : public rocksdb::FSWritableFileOwnerWrapper {
 public:
    // Both are the same file, new and empty.
    WriteAheadFile(std::unique_ptr<rocksdb::FSWritableFile> file,
                   std::unique_ptr<rocksdb::FSRandomRWFile> places);

    rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                             rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                             const rocksdb::DataVerificationInfo&,
                             rocksdb::IODebugContext* debug) override {
        return Append(data, options, debug);
    }
    rocksdb::IOStatus Truncate(uint64_t size, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;
    // Gives the room back.
    rocksdb::IOStatus Close(const rocksdb::IOOptions& options,
                            rocksdb::IODebugContext* debug) override;
    // The file below does not know what was written. Had it reserved blocks, it would cut the file
    // to nothing when it is closed.
    void PrepareWrite(size_t, size_t, const rocksdb::IOOptions&,
                      rocksdb::IODebugContext*) override {}
    uint64_t GetFileSize(const rocksdb::IOOptions&, rocksdb::IODebugContext*) override {
        return end_;
    }

 private:
    std::unique_ptr<rocksdb::FSRandomRWFile> places_;
    uint64_t end_ = 0;   // of what was appended
    uint64_t size_ = 0;  // with the room
    std::string bytes_;  // of one write
    bool was_large_ = false;
};

// Where what was appended to a write-ahead file ends. It may be open, or what a crash left.
rocksdb::IOStatus EndOfWriteAheadFile(rocksdb::FileSystem& files, const std::string& path,
                                      uint64_t* end);

}  // namespace warbler
