#pragma once

#include <rocksdb/file_system.h>

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "FileCipher.h"

namespace warbler {

// Returns the class of a database file from its RocksDB name. The manifest class also covers the
// small metadata files (CURRENT, IDENTITY, OPTIONS and their temporary names).
uint8_t ClassOfFile(const std::string& path);

// A file system that encrypts every file that RocksDB reads or writes.
//
// A file is written once, sequentially, through one handle. Any operation that could write the same
// position twice under one key is rejected: reuse, appending after reopening, random writes, and
// appending after truncation. A missing header, or one from another store, is always an error that
// names the file.
class EncryptedFileSystem : public rocksdb::FileSystemWrapper {
 public:
    EncryptedFileSystem(const std::shared_ptr<rocksdb::FileSystem>& base,
                        std::shared_ptr<Keyring> keyring);

    const char* Name() const override { return "WarblerEncryptedFileSystem"; }

    rocksdb::IOStatus NewSequentialFile(const std::string& path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSSequentialFile>* result,
                                        rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus NewRandomAccessFile(const std::string& path,
                                          const rocksdb::FileOptions& options,
                                          std::unique_ptr<rocksdb::FSRandomAccessFile>* result,
                                          rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus NewWritableFile(const std::string& path,
                                      const rocksdb::FileOptions& options,
                                      std::unique_ptr<rocksdb::FSWritableFile>* result,
                                      rocksdb::IODebugContext* debug) override;
    // Opens an existing file only so that it can be synced. Appending to it is rejected.
    rocksdb::IOStatus ReopenWritableFile(const std::string& path,
                                         const rocksdb::FileOptions& options,
                                         std::unique_ptr<rocksdb::FSWritableFile>* result,
                                         rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus ReuseWritableFile(const std::string& path, const std::string& old_path,
                                        const rocksdb::FileOptions& options,
                                        std::unique_ptr<rocksdb::FSWritableFile>* result,
                                        rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus NewRandomRWFile(const std::string& path,
                                      const rocksdb::FileOptions& options,
                                      std::unique_ptr<rocksdb::FSRandomRWFile>* result,
                                      rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus NewMemoryMappedFileBuffer(
        const std::string& path,
        std::unique_ptr<rocksdb::MemoryMappedFileBuffer>* result) override;
    // For an authenticated file that is not a table, the size includes the framing. RocksDB reads
    // such a file to its end, and passes the size only to Truncate.
    rocksdb::IOStatus GetFileSize(const std::string& path, const rocksdb::IOOptions& options,
                                  uint64_t* size, rocksdb::IODebugContext* debug) override;
    rocksdb::IOStatus GetChildrenFileAttributes(const std::string& directory,
                                                const rocksdb::IOOptions& options,
                                                std::vector<rocksdb::FileAttributes>* result,
                                                rocksdb::IODebugContext* debug) override;

    // Replaces a file of version 1 with a copy of version 2, atomically. The copy keeps the key
    // epoch, because the MANIFEST names it. A file without a valid header of version 1 is skipped.
    rocksdb::IOStatus Authenticate(const std::string& path, const std::string& temporary);

    // Returns the first key error, or an empty string. It is stored here because RocksDB wraps
    // errors and can lose the cause.
    std::string FirstKeyError() const;

 private:
    // Reads and authenticates a header. An OK status without a key means that the file reads as
    // empty.
    rocksdb::IOStatus OpenHeader(const std::string& path, std::optional<FileKey>* key);
    // Finds the end of the bytes that were written to a file.
    rocksdb::IOStatus FindEnd(const std::string& path, uint64_t* end);
    rocksdb::IOStatus RecordKeyError(const std::string& message);

    std::shared_ptr<Keyring> keyring_;
    mutable std::mutex mutex_;
    std::string key_error_;
};

// The message fragments by which the C API distinguishes the errors of this file system.
extern const char* const kWrongKeyMessage;
extern const char* const kUnknownEpochMessage;
extern const char* const kPlaintextMessage;

}  // namespace warbler
