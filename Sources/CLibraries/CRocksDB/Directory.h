// Inspection of the files in a database directory, without RocksDB.
#pragma once

#include <rocksdb/status.h>

#include <cstdint>
#include <string>
#include <vector>

#include "FileCipher.h"

namespace warbler {

struct StoredFile {
    std::string name;
    uint64_t bytes = 0;
    size_t header_bytes = 0;      // the number of header bytes that could be read
    bool encrypted = false;
    bool is_zero = false;         // all header bytes that were read are zero
    bool has_magic_so_far = false;
    FileHeader header;
};

// Lists the files with RocksDB file names, sorted by name. A missing directory yields no files.
rocksdb::Status ListDatabaseFiles(const std::string& directory, std::vector<StoredFile>* out);

// Returns whether a file's header fails authentication although the key is correct. The evidence is
// another file in the directory that authenticates. This header must then name that file's key, name
// a key that no other file uses, or authenticate once its first 32 bytes are repaired.
bool HasCorruptHeader(const std::string& path, const Keyring& keyring);

// Makes a directory safe to open. RocksDB aborts on a file that is shorter than its header, and
// treats a missing CURRENT as a new database. Torn files are moved to `quarantine/`. A plaintext
// file, an unknown epoch or a torn CURRENT is an error. With `read_only`, nothing is moved.
rocksdb::Status PrepareEncryptedDirectory(const std::string& directory, const Keyring& keyring,
                                          bool read_only);

}  // namespace warbler
