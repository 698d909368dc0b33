// The file objects for version 2 of the encrypted file format, in which every read is authenticated
// (Specs/Formats/EncryptedFile.md).
//
// The data is stored as AES-256-GCM frames. A table has frames of one size, so that it can be read
// at any offset. Other files are synced while they grow, so each write is a frame with a prefix
// that states its offset and size.
#pragma once

#include <rocksdb/file_system.h>

#include <memory>
#include <string>

#include "FileCipher.h"

namespace warbler {

// Returns the size of a table's data, given the number of bytes that follow its header.
uint64_t TableDataBytes(uint64_t stored_bytes);

// Returns the position of a data offset in a file that is not a table. If a frame begins at that
// offset, or an earlier frame has an invalid prefix, the result is the start of that frame.
uint64_t RecordPosition(const rocksdb::FSRandomAccessFile& file, uint64_t offset);

// Wraps a new, empty file. A table accepts no data after its first sync.
std::unique_ptr<rocksdb::FSWritableFile> NewAuthenticatedWriter(
    std::unique_ptr<rocksdb::FSWritableFile> file, const FileKey& key, std::string header,
    bool is_table);

// Wraps a table. A read that touches a modified frame reports corruption.
std::unique_ptr<rocksdb::FSRandomAccessFile> NewAuthenticatedTable(
    std::unique_ptr<rocksdb::FSRandomAccessFile> file, const FileKey& key, std::string path);

// Reads the result of NewAuthenticatedTable from its start to its end.
std::unique_ptr<rocksdb::FSSequentialFile> NewSequentialTable(
    std::unique_ptr<rocksdb::FSRandomAccessFile> table);

// Wraps any other file, whose frames end at the offset `end`.
//
// Modified frames read as records with a wrong checksum, and never as their own content. RocksDB's
// recovery and Warbler's salvage therefore treat them like any other corruption, and can still use
// the frames that follow.
std::unique_ptr<rocksdb::FSSequentialFile> NewAuthenticatedRecords(
    std::unique_ptr<rocksdb::FSRandomAccessFile> file, const FileKey& key, uint64_t end);

}  // namespace warbler
