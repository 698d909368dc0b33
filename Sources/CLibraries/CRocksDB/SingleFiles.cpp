// The C API for individual files of a database that is not open.
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>
#include <rocksdb/options.h>
#include <rocksdb/sst_file_reader.h>

#include <fcntl.h>
#include <stdio.h>

#include <cerrno>
#include <cstring>

#include "AuthenticatedFiles.h"
#include "Directory.h"
#include "NoLinksFileSystem.h"
#include "Store.h"

using rocksdb::FileOptions;
using rocksdb::FileSystem;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;
using rocksdb::Status;
using warbler::WithOpenStore;
using warbler::Guarded;
using warbler::MakeResult;
using warbler::SliceOf;

namespace {

constexpr size_t kReadBytes = 1 << 20;

std::shared_ptr<FileSystem> FileSystemOf(const wdb_keyring* ring) {
    const auto base = warbler::NoLinksFileSystem();
    if (ring == nullptr) return base;
    return std::make_shared<warbler::EncryptedFileSystem>(base, ring->ring);
}

FileOptions Buffered() {
    FileOptions options;
    options.use_mmap_reads = false;
    options.use_mmap_writes = false;
    return options;
}

}  // namespace

wdb_result wdb_read_file(const wdb_keyring* ring, const char* path, void* context,
                         void (*chunk)(void* context, const uint8_t* bytes, size_t count)) {
    return Guarded([&] {
        const auto files = FileSystemOf(ring);
        std::unique_ptr<rocksdb::FSSequentialFile> file;
        IOStatus status = files->NewSequentialFile(path, Buffered(), &file, nullptr);
        std::string scratch(kReadBytes, '\0');
        while (status.ok()) {
            Slice read;
            status = file->Read(scratch.size(), IOOptions(), &read, &scratch[0], nullptr);
            if (!status.ok() || read.empty()) break;
            chunk(context, reinterpret_cast<const uint8_t*>(read.data()), read.size());
        }
        return MakeResult(status);
    });
}

wdb_result wdb_record_position(const wdb_keyring* ring, const char* path, uint64_t offset,
                               uint64_t* position) {
    return Guarded([&] {
        *position = offset + (ring == nullptr ? 0 : warbler::kHeaderBytes);
        if (ring == nullptr || !ring->ring->authenticates) return MakeResult(WDB_OK, "");
        std::unique_ptr<rocksdb::FSRandomAccessFile> file;
        IOStatus status =
            FileSystemOf(nullptr)->NewRandomAccessFile(path, Buffered(), &file, nullptr);
        if (status.ok()) *position = warbler::RecordPosition(*file, offset);
        return MakeResult(status);
    });
}

wdb_result wdb_write_file(const wdb_keyring* ring, const char* path, const uint8_t* bytes,
                          size_t count) {
    return Guarded([&] {
        const auto files = FileSystemOf(ring);
        if (files->FileExists(path, IOOptions(), nullptr).ok()) {
            return MakeResult(WDB_INVALID, std::string("the path already exists: ") + path);
        }
        std::unique_ptr<rocksdb::FSWritableFile> file;
        IOStatus status = files->NewWritableFile(path, Buffered(), &file, nullptr);
        if (status.ok()) status = file->Append(SliceOf(bytes, count), IOOptions(), nullptr);
        if (status.ok()) status = file->Fsync(IOOptions(), nullptr);
        if (status.ok()) status = file->Close(IOOptions(), nullptr);
        return MakeResult(status);
    });
}

wdb_result wdb_authenticate_files(const wdb_keyring* ring, const char* path) {
    return Guarded([&] {
        if (!ring->ring->authenticates) {
            return MakeResult(WDB_INVALID, "the key ring is for unauthenticated files");
        }
        warbler::EncryptedFileSystem system(warbler::NoLinksFileSystem(), ring->ring);
        const std::string prefix = std::string(path) + "/";
        const std::string temporary = prefix + "authenticating";
        remove(temporary.c_str());
        std::vector<warbler::StoredFile> files;
        Status status = warbler::ListDatabaseFiles(path, &files);
        if (files.empty()) return MakeResult(status);
        for (const warbler::StoredFile& file : files) {
            if (status.ok()) status = system.Authenticate(prefix + file.name, temporary);
        }
        std::unique_ptr<rocksdb::FSDirectory> directory;
        if (status.ok()) status = system.NewDirectory(path, IOOptions(), &directory, nullptr);
        if (status.ok()) status = directory->Fsync(IOOptions(), nullptr);
        return MakeResult(status);
    });
}

wdb_result wdb_exchange(const char* path, const char* other) {
    return Guarded([&] {
        int failed = renameat2(AT_FDCWD, path, AT_FDCWD, other, RENAME_EXCHANGE);
        if (failed != 0 && (errno == EINVAL || errno == ENOSYS)) {
            const std::string temporary = std::string(other) + ".exchange";
            failed = rename(path, temporary.c_str()) != 0 || rename(other, path) != 0 ||
                     rename(temporary.c_str(), other) != 0;
        }
        if (failed == 0) return MakeResult(WDB_OK, "");
        return MakeResult(WDB_IO_ERROR,
                          std::string(path) + " and " + other + ": " + strerror(errno));
    });
}

wdb_result wdb_check_table(const wdb_keyring* ring, const char* path) {
    return Guarded([&] {
        // Outlives the reader, which is destroyed first.
        const std::unique_ptr<rocksdb::Env> env = rocksdb::NewCompositeEnv(FileSystemOf(ring));
        rocksdb::Options options;
        options.env = env.get();
        rocksdb::SstFileReader reader(options);
        return MakeResult(reader.Open(path));
    });
}

wdb_result wdb_scan_table(wdb* store, uint32_t family, const char* path, const uint8_t* lower,
                          size_t lower_count, void* context, wdb_row_fn row) {
    return WithOpenStore(store, [&] {
        rocksdb::ColumnFamilyHandle* handle = store->Family(family);
        if (handle == nullptr) {
            return Status::InvalidArgument("unknown column family " + std::to_string(family));
        }
        rocksdb::SstFileReader reader(store->db->GetOptions(handle));
        Status status = reader.Open(path);
        if (!status.ok()) return status;
        rocksdb::ReadOptions options;
        // Bypass the cache, so that every scan detects a corrupt block.
        options.fill_cache = false;
        std::unique_ptr<rocksdb::Iterator> rows(reader.NewIterator(options));
        for (rows->Seek(SliceOf(lower, lower_count)); rows->Valid(); rows->Next()) {
            const Slice key = rows->key();
            const Slice value = rows->value();
            if (!row(context, reinterpret_cast<const uint8_t*>(key.data()), key.size(),
                     reinterpret_cast<const uint8_t*>(value.data()), value.size())) {
                break;
            }
        }
        return rows->status();
    });
}
