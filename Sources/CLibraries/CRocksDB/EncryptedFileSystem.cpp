#include "EncryptedFileSystem.h"

#include <algorithm>

#include "AuthenticatedFiles.h"
#include "Directory.h"
#include "EncryptedFiles.h"
#include "WriteAheadFile.h"
#include "include/CRocksDB.h"

namespace warbler {

using rocksdb::FileOptions;
using rocksdb::FSRandomAccessFile;
using rocksdb::FSSequentialFile;
using rocksdb::FSWritableFile;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

const char* const kWrongKeyMessage = "header authentication failed";
const char* const kUnknownEpochMessage = "E-KEY-UNKNOWN-EPOCH";
const char* const kPlaintextMessage = "E-KEY-PLAINTEXT-FILE";

namespace {

std::string BaseName(const std::string& path) {
    const size_t slash = path.rfind('/');
    return slash == std::string::npos ? path : path.substr(slash + 1);
}

bool EndsWith(const std::string& text, const std::string& end) {
    return text.size() >= end.size() &&
           text.compare(text.size() - end.size(), end.size(), end) == 0;
}

bool IsWriteAhead(const std::string& path) { return ClassOfFile(path) == WDB_CLASS_LOG; }

bool IsTable(const std::string& path) { return ClassOfFile(path) == WDB_CLASS_TABLE; }

uint64_t DataBytes(const std::string& path, uint64_t file_bytes, const Keyring& keyring) {
    const uint64_t stored = file_bytes < kHeaderBytes ? 0 : file_bytes - kHeaderBytes;
    return keyring.authenticates && IsTable(path) ? TableDataBytes(stored) : stored;
}

std::unique_ptr<CTRStream> StreamOf(const std::optional<FileKey>& key) {
    return key ? std::make_unique<CTRStream>(*key) : nullptr;
}

// Memory-mapped and direct I/O bypass the buffer in which pages are decrypted in place.
IOStatus RejectUnbufferedIO(const FileOptions& options) {
    if (options.use_mmap_reads || options.use_mmap_writes || options.use_direct_reads ||
        options.use_direct_writes) {
        return IOStatus::InvalidArgument("an encrypted database does not support memory-mapped or direct I/O");
    }
    return IOStatus::OK();
}

FileOptions Buffered(const FileOptions& options) {
    FileOptions buffered(options);
    // The struct defaults to true. RocksDB's database options clear it before any file is opened.
    buffered.use_mmap_writes = false;
    return buffered;
}

}  // namespace

uint8_t ClassOfFile(const std::string& path) {
    if (EndsWith(path, ".sst")) return WDB_CLASS_TABLE;
    if (EndsWith(path, ".log")) return WDB_CLASS_LOG;
    return WDB_CLASS_MANIFEST;
}

EncryptedFileSystem::EncryptedFileSystem(const std::shared_ptr<rocksdb::FileSystem>& base,
                                         std::shared_ptr<Keyring> keyring)
    : FileSystemWrapper(base), keyring_(std::move(keyring)) {}

std::string EncryptedFileSystem::FirstKeyError() const {
    std::lock_guard lock(mutex_);
    return key_error_;
}

IOStatus EncryptedFileSystem::RecordKeyError(const std::string& message) {
    {
        std::lock_guard lock(mutex_);
        if (key_error_.empty()) key_error_ = message;
    }
    return IOStatus::IOError(message);
}

IOStatus EncryptedFileSystem::OpenHeader(const std::string& path, std::optional<FileKey>* result) {
    result->reset();
    FileOptions options;
    options.use_mmap_reads = false;
    options.use_mmap_writes = false;
    std::unique_ptr<FSSequentialFile> file;
    IOStatus status = target()->NewSequentialFile(path, options, &file, nullptr);
    if (!status.ok()) return status;

    std::string header(kHeaderBytes, '\0');
    size_t filled = 0;
    while (filled < kHeaderBytes) {
        Slice part;
        status = file->Read(kHeaderBytes - filled, IOOptions(), &part, &header[filled], nullptr);
        if (!status.ok()) return status;
        if (part.empty()) break;
        if (part.data() != &header[filled]) {
            std::copy(part.data(), part.data() + part.size(), &header[filled]);
        }
        filled += part.size();
    }
    if (filled == 0) return IOStatus::OK();
    const bool is_log = IsWriteAhead(path);
    if (filled < kHeaderBytes) {
        // A write-ahead file that was torn during creation contains no acknowledged write.
        if (is_log) return IOStatus::OK();
        return IOStatus::Corruption("the file header is truncated: " + path);
    }

    FileKey key;
    FileHeader fields;
    const HeaderState state =
        keyring_->OpenDatabaseFile(reinterpret_cast<const uint8_t*>(header.data()), &key, &fields);
    const bool is_key_error = state == HeaderState::kPlaintext ||
                            state == HeaderState::kUnknownEpoch || state == HeaderState::kWrongKey;
    if (is_key_error && HasCorruptHeader(path, *keyring_)) {
        return IOStatus::Corruption("the file header is corrupt: " + path);
    }
    switch (state) {
        case HeaderState::kValid:
            // An attacker could modify a file of version 1, or restore a key ring that accepts one.
            if (fields.is_authenticated != keyring_->authenticates) {
                return RecordKeyError(std::string(kWrongKeyMessage) + " (the " +
                                      (fields.is_authenticated ? "key ring" : "file") +
                                      " was replaced by an older copy): " + path);
            }
            // Otherwise the rows of a table could be replayed as the records of a write-ahead file.
            if (fields.is_authenticated && fields.file_class != ClassOfFile(path)) {
                return IOStatus::Corruption("the file has the wrong type for its name: " + path);
            }
            *result = key;
            return IOStatus::OK();
        case HeaderState::kZero:
            // Some file systems keep the length of an unsynced file and lose its bytes.
            if (is_log) return IOStatus::OK();
            return IOStatus::Corruption("the file header contains only zeros: " + path);
        case HeaderState::kPlaintext:
            return RecordKeyError(std::string(kPlaintextMessage) +
                                  " unencrypted file in an encrypted database: " + path);
        case HeaderState::kUnknownEpoch:
            return RecordKeyError(std::string(kUnknownEpochMessage) +
                                  " the key ring has no data key for epoch " +
                                  std::to_string(fields.epoch) + ": " + path);
        case HeaderState::kWrongKey:
            return RecordKeyError(std::string(kWrongKeyMessage) +
                                  " (wrong key or modified file): " + path);
        case HeaderState::kUnsupported:
            return IOStatus::NotSupported("the file was written by a newer release: " + path);
    }
    return IOStatus::Corruption("unreachable");
}

IOStatus EncryptedFileSystem::NewSequentialFile(const std::string& path,
                                                const FileOptions& options,
                                                std::unique_ptr<FSSequentialFile>* result,
                                                IODebugContext* debug) {
    result->reset();
    if (IOStatus refused = RejectUnbufferedIO(Buffered(options)); !refused.ok()) return refused;
    std::optional<FileKey> key;
    IOStatus status = OpenHeader(path, &key);
    // The MANIFEST also stores the identity. RocksDB recreates this file if it is missing, but
    // aborts if it is reported as corrupt.
    if (status.IsCorruption() && BaseName(path) == "IDENTITY") return IOStatus::NotFound(path);
    if (!status.ok()) return status;
    if (key && keyring_->authenticates) {
        std::unique_ptr<FSRandomAccessFile> file;
        uint64_t end = 0;
        status = target()->NewRandomAccessFile(path, Buffered(options), &file, debug);
        if (status.ok()) status = FindEnd(path, &end);
        if (!status.ok()) return status;
        *result = IsTable(path)
                      ? NewSequentialTable(NewAuthenticatedTable(std::move(file), *key, path))
                      : NewAuthenticatedRecords(std::move(file), *key, end);
        return status;
    }
    std::unique_ptr<FSSequentialFile> file;
    status = target()->NewSequentialFile(path, Buffered(options), &file, debug);
    if (!status.ok()) return status;
    uint64_t end = UINT64_MAX;
    if (key) {
        status = file->Skip(kHeaderBytes);
        if (status.ok() && IsWriteAhead(path)) status = EndOfWriteAheadFile(*target(), path, &end);
        if (!status.ok()) return status;
    }
    result->reset(new EncryptedSequentialFile(std::move(file), StreamOf(key), end));
    return IOStatus::OK();
}

IOStatus EncryptedFileSystem::NewRandomAccessFile(const std::string& path,
                                                  const FileOptions& options,
                                                  std::unique_ptr<FSRandomAccessFile>* result,
                                                  IODebugContext* debug) {
    result->reset();
    if (IOStatus refused = RejectUnbufferedIO(Buffered(options)); !refused.ok()) return refused;
    std::optional<FileKey> key;
    IOStatus status = OpenHeader(path, &key);
    if (!status.ok()) return status;
    std::unique_ptr<FSRandomAccessFile> file;
    status = target()->NewRandomAccessFile(path, Buffered(options), &file, debug);
    if (!status.ok()) return status;
    *result = key && keyring_->authenticates
                  ? NewAuthenticatedTable(std::move(file), *key, path)
                  : std::make_unique<EncryptedRandomAccessFile>(std::move(file), StreamOf(key));
    return IOStatus::OK();
}

IOStatus EncryptedFileSystem::NewWritableFile(const std::string& path, const FileOptions& options,
                                              std::unique_ptr<FSWritableFile>* result,
                                              IODebugContext* debug) {
    result->reset();
    if (IOStatus refused = RejectUnbufferedIO(Buffered(options)); !refused.ok()) return refused;
    std::string header(kHeaderBytes, '\0');
    FileKey key;
    if (!keyring_->NewFile(ClassOfFile(path), keyring_->Current(),
                           reinterpret_cast<uint8_t*>(&header[0]), &key)) {
        return IOStatus::IOError("no current data key or no random bytes available to encrypt " + path);
    }
    std::unique_ptr<FSWritableFile> file;
    IOStatus status = target()->NewWritableFile(path, Buffered(options), &file, debug);
    if (!status.ok()) return status;
    if (IsWriteAhead(path)) file = std::make_unique<WriteAheadFile>(std::move(file));
    *result =
        keyring_->authenticates
            ? NewAuthenticatedWriter(std::move(file), key, std::move(header), IsTable(path))
            : std::make_unique<EncryptedWritableFile>(std::move(file), key, std::move(header));
    return IOStatus::OK();
}

IOStatus EncryptedFileSystem::ReopenWritableFile(const std::string& path,
                                                 const FileOptions& options,
                                                 std::unique_ptr<FSWritableFile>* result,
                                                 IODebugContext* debug) {
    result->reset();
    if (!target()->FileExists(path, IOOptions(), debug).ok()) {
        return NewWritableFile(path, options, result, debug);
    }
    std::optional<FileKey> key;
    IOStatus status = OpenHeader(path, &key);
    if (!status.ok()) return status;
    std::unique_ptr<FSWritableFile> file;
    status = target()->ReopenWritableFile(path, Buffered(options), &file, debug);
    if (!status.ok()) return status;
    result->reset(new EncryptedWritableFile(std::move(file)));
    return IOStatus::OK();
}

IOStatus EncryptedFileSystem::ReuseWritableFile(const std::string&, const std::string&,
                                                const FileOptions&,
                                                std::unique_ptr<FSWritableFile>* result,
                                                IODebugContext*) {
    result->reset();
    return IOStatus::NotSupported("an encrypted file cannot be reused");
}

IOStatus EncryptedFileSystem::NewRandomRWFile(const std::string&, const FileOptions&,
                                              std::unique_ptr<rocksdb::FSRandomRWFile>* result,
                                              IODebugContext*) {
    result->reset();
    return IOStatus::NotSupported("an encrypted file cannot be modified in place");
}

IOStatus EncryptedFileSystem::NewMemoryMappedFileBuffer(
    const std::string&, std::unique_ptr<rocksdb::MemoryMappedFileBuffer>* result) {
    result->reset();
    return IOStatus::NotSupported("an encrypted file cannot be memory-mapped");
}

IOStatus EncryptedFileSystem::FindEnd(const std::string& path, uint64_t* end) {
    return IsWriteAhead(path) ? EndOfWriteAheadFile(*target(), path, end)
                              : target()->GetFileSize(path, IOOptions(), end, nullptr);
}

IOStatus EncryptedFileSystem::GetFileSize(const std::string& path, const IOOptions&,
                                          uint64_t* size, IODebugContext*) {
    IOStatus status = FindEnd(path, size);
    if (status.ok()) *size = DataBytes(path, *size, *keyring_);
    return status;
}

IOStatus EncryptedFileSystem::GetChildrenFileAttributes(
    const std::string& directory, const IOOptions& options,
    std::vector<rocksdb::FileAttributes>* result, IODebugContext* debug) {
    IOStatus status = target()->GetChildrenFileAttributes(directory, options, result, debug);
    if (!status.ok()) return status;
    for (rocksdb::FileAttributes& file : *result) {
        file.size_bytes = DataBytes(file.name, file.size_bytes, *keyring_);
    }
    return status;
}

IOStatus EncryptedFileSystem::Authenticate(const std::string& path, const std::string& temporary) {
    const FileOptions options = Buffered(FileOptions());
    std::unique_ptr<FSSequentialFile> original;
    std::string header(kHeaderBytes, '\0');
    uint8_t* const header_bytes = reinterpret_cast<uint8_t*>(header.data());
    Slice read;
    uint64_t end = 0;
    IOStatus status = FindEnd(path, &end);
    if (status.ok()) status = target()->NewSequentialFile(path, options, &original, nullptr);
    if (status.ok()) status = original->Read(kHeaderBytes, {}, &read, header.data(), nullptr);
    FileKey key;
    FileHeader fields;
    if (!status.ok() || read.size() < kHeaderBytes ||
        keyring_->OpenDatabaseFile(header_bytes, &key, &fields) != HeaderState::kValid ||
        fields.is_authenticated) {
        return status;
    }
    EncryptedSequentialFile source(std::move(original), std::make_unique<CTRStream>(key), end);
    if (!keyring_->NewFile(fields.file_class, fields.epoch, header_bytes, &key)) {
        return IOStatus::IOError("no random bytes available to encrypt " + path);
    }
    std::unique_ptr<FSWritableFile> copy;
    status = target()->NewWritableFile(temporary, options, &copy, nullptr);
    if (!status.ok()) return status;
    copy = NewAuthenticatedWriter(std::move(copy), key, std::move(header), IsTable(path));
    std::string scratch(1 << 20, '\0');
    do {
        status = source.Read(scratch.size(), {}, &read, scratch.data(), nullptr);
        if (status.ok()) status = copy->Append(read, {}, nullptr);
    } while (status.ok() && !read.empty());
    if (status.ok()) status = copy->Fsync({}, nullptr);
    if (status.ok()) status = copy->Close({}, nullptr);
    return status.ok() ? target()->RenameFile(temporary, path, {}, nullptr) : status;
}

}  // namespace warbler
