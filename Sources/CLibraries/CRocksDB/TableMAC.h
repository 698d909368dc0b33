#pragma once

#include <rocksdb/file_checksum.h>

#include <memory>

#include "FileCipher.h"

namespace warbler {

// Creates a factory for keyed table checksums, which are stored in the MANIFEST and verified during
// scrubs and ingestion. The block checksums inside a table are not keyed: an attacker who can write
// to the disk can flip ciphertext bits and adjust those checksums to match.
std::shared_ptr<rocksdb::FileChecksumGenFactory> NewTableMACFactory(
    std::shared_ptr<Keyring> keyring);

}  // namespace warbler
