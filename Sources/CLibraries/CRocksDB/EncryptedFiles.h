// The file objects for version 1 of the encrypted file format, which does not authenticate data.
#pragma once

#include <rocksdb/file_system.h>

#include <memory>
#include <string>
#include <vector>

#include "FileCipher.h"

namespace warbler {

// A reader with a null stream treats its file as empty, regardless of the bytes on disk.

class EncryptedSequentialFile : public rocksdb::FSSequentialFile {
 public:
    // `file` must be positioned just after the header. Bytes from offset `end` on are not data.
    EncryptedSequentialFile(std::unique_ptr<rocksdb::FSSequentialFile> file,
                            std::unique_ptr<CTRStream> stream, uint64_t end);
    rocksdb::IOStatus Read(size_t count, const rocksdb::IOOptions& options, rocksdb::Slice* result,
                           char* scratch, rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus Skip(uint64_t count) override;
    rocksdb::IOStatus InvalidateCache(size_t offset, size_t length) override;

 private:
    std::unique_ptr<rocksdb::FSSequentialFile> file_;
    std::unique_ptr<CTRStream> stream_;
    uint64_t offset_ = kHeaderBytes;
    const uint64_t end_;
};

class EncryptedRandomAccessFile : public rocksdb::FSRandomAccessFile {
 public:
    EncryptedRandomAccessFile(std::unique_ptr<rocksdb::FSRandomAccessFile> file,
                              std::unique_ptr<CTRStream> stream);
    rocksdb::IOStatus Read(uint64_t offset, size_t count, const rocksdb::IOOptions& options,
                           rocksdb::Slice* result, char* scratch,
                           rocksdb::IODebugContext* debug) const override;
    rocksdb::IOStatus Prefetch(uint64_t offset, size_t count, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;
    size_t GetUniqueId(char* id, size_t max_size) const override;
    void Hint(AccessPattern pattern) override;
    rocksdb::IOStatus InvalidateCache(size_t offset, size_t length) override;

 private:
    std::unique_ptr<rocksdb::FSRandomAccessFile> file_;
    std::unique_ptr<CTRStream> stream_;
};

class EncryptedWritableFile : public rocksdb::FSWritableFile {
 public:
    // Wraps a new file. The header is written together with the first data, so a file that never
    // receives data stays empty.
    EncryptedWritableFile(std::unique_ptr<rocksdb::FSWritableFile> file, const FileKey& key,
                          std::string header);
    // Wraps an existing file, which may only be synced.
    explicit EncryptedWritableFile(std::unique_ptr<rocksdb::FSWritableFile> file);

    rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                             rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                             const rocksdb::DataVerificationInfo&,
                             rocksdb::IODebugContext* debug) override {
        return Append(data, options, debug);
    }
    rocksdb::IOStatus Truncate(uint64_t size, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus Close(const rocksdb::IOOptions& options,
                            rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus Flush(const rocksdb::IOOptions& options,
                            rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus Sync(const rocksdb::IOOptions& options,
                           rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus Fsync(const rocksdb::IOOptions& options,
                            rocksdb::IODebugContext* debug) override;
    bool IsSyncThreadSafe() const override;
    void SetWriteLifeTimeHint(rocksdb::Env::WriteLifeTimeHint hint) override;
    void SetIOPriority(rocksdb::Env::IOPriority priority) override;
    rocksdb::Env::IOPriority GetIOPriority() override;
    rocksdb::Env::WriteLifeTimeHint GetWriteLifeTimeHint() override;
    uint64_t GetFileSize(const rocksdb::IOOptions& options,
                         rocksdb::IODebugContext* debug) override;
    void SetPreallocationBlockSize(size_t size) override;
    void GetPreallocationStatus(size_t* block_size, size_t* last_allocated_block) override;
    size_t GetUniqueId(char* id, size_t max_size) const override;
    rocksdb::IOStatus InvalidateCache(size_t offset, size_t length) override;
    rocksdb::IOStatus RangeSync(uint64_t offset, uint64_t count,
                                const rocksdb::IOOptions& options,
                                rocksdb::IODebugContext* debug) override;
    void PrepareWrite(size_t offset, size_t length, const rocksdb::IOOptions& options,
                      rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus Allocate(uint64_t offset, uint64_t length,
                               const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override;

 protected:
    std::unique_ptr<rocksdb::FSWritableFile> file_;

 private:
    std::unique_ptr<CTRStream> stream_;
    std::string header_;              // cleared once it is written
    uint64_t offset_ = kHeaderBytes;  // the offset of the next byte; never decreases
    std::string append_error_;        // if not empty, why appends are rejected
};

}  // namespace warbler
