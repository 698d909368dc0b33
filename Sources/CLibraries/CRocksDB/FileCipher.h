// Keys, headers and the key stream of encrypted files. See Specs/Formats/EncryptedFile.md
// for the layout.
#pragma once

#include <openssl/evp.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <shared_mutex>
#include <string>
#include <vector>

namespace warbler {

constexpr size_t kHeaderBytes = 4096;
constexpr size_t kKeyBytes = 32;
constexpr size_t kFileIDBytes = 32;
constexpr size_t kStoreIDBytes = 16;

using Digest = std::array<uint8_t, 32>;

Digest HMACSHA256(const uint8_t* key, size_t key_count, const uint8_t* data, size_t count);
// HKDF (RFC 5869). `count` must be at most 255 * 32.
void HKDF(const uint8_t* ikm, size_t ikm_count, const uint8_t* salt, size_t salt_count,
          const std::string& info, uint8_t* out, size_t count);

// The key and initial counter block of one file. The destructor wipes both.
struct FileKey {
    std::array<uint8_t, kKeyBytes> key{};
    std::array<uint8_t, 16> iv{};
    FileKey() = default;
    FileKey(const FileKey&) = default;
    FileKey& operator=(const FileKey&) = default;
    ~FileKey();
};

// The result of checking a file's first 4,096 bytes.
enum class HeaderState {
    kValid,
    kZero,          // the header never reached the disk, so the file has no data
    kPlaintext,     // the magic number is missing
    kUnsupported,   // a version or suite from a later release
    kUnknownEpoch,
    kWrongKey,      // authentication failed
};

struct FileHeader {
    bool is_authenticated = false;  // whether the file has format version 2
    uint32_t epoch = 0;
    uint8_t file_class = 0;
    std::array<uint8_t, kStoreIDBytes> store_id{};
    std::array<uint8_t, kFileIDBytes> file_id{};
};

// Reads the header fields without a key. Returns false if the magic number is missing.
bool PeekHeader(const uint8_t* bytes, size_t count, FileHeader* out);

class Keyring {
 public:
    Keyring(const uint8_t* store_id, bool authenticates);
    ~Keyring();
    Keyring(const Keyring&) = delete;
    Keyring& operator=(const Keyring&) = delete;

    // Whether the files of this store have format version 2. Otherwise they have version 1.
    const bool authenticates;

    // Returns false if the epoch already has a different key or the key ring is full.
    bool Add(uint32_t epoch, const uint8_t* key);
    bool SetCurrent(uint32_t epoch);
    bool Remove(uint32_t epoch);
    bool Holds(uint32_t epoch) const;
    std::vector<uint32_t> Epochs() const;
    bool HasCurrent() const;
    uint32_t Current() const;

    // Writes a new header with a unique file ID. Returns false if there is no key for the epoch or
    // no randomness.
    bool NewFile(uint8_t file_class, uint32_t epoch, uint8_t* header, FileKey* key) const;
    // Authenticates a header before anything is derived from it.
    HeaderState OpenFile(const uint8_t* header, FileKey* key, FileHeader* fields) const;
    // Like OpenFile, but ignores corruption in the padding. The padding carries no information, so
    // a flipped bit there must not make a database file unreadable.
    HeaderState OpenDatabaseFile(const uint8_t* header, FileKey* key, FileHeader* fields) const;
    // Derives the key for the table checksums of this epoch.
    bool TableMACKey(uint32_t epoch, Digest* key) const;

 private:
    struct Slot;
    const Slot* Find(uint32_t epoch) const;
    void DeriveFileKey(const Slot& slot, const FileHeader& fields, FileKey* out) const;

    mutable std::shared_mutex mutex_;
    std::array<uint8_t, kStoreIDBytes> store_id_;
    Slot* slots_ = nullptr;      // WDB_EPOCHS_MAX slots, locked in memory
    size_t mapped_bytes_ = 0;
    uint32_t current_ = 0;
    bool has_current_ = false;
};

// An AES-256-CTR stream for one file, addressed by absolute offset (including the header). It is
// thread-safe: each thread has one cipher context and re-keys it when the file changes.
class CTRStream {
 public:
    explicit CTRStream(const FileKey& key);
    // Encrypts or decrypts; in CTR mode these are the same operation. `out` may equal `in`.
    bool Apply(uint64_t offset, const uint8_t* in, uint8_t* out, size_t count) const;

 private:
    FileKey key_;
    uint64_t number_;
};

constexpr size_t kFramePrefixBytes = 8;
constexpr size_t kFrameTagBytes = 16;

// The range of a file's data that one AES-256-GCM frame contains. It determines the nonce.
struct Frame {
    uint64_t offset;  // below 2^48
    size_t count;     // below 2^16

    std::array<char, kFramePrefixBytes> Prefix() const;
    static Frame FromPrefix(const char* prefix);
};

// The AES-256-GCM cipher of one file. It is thread-safe in the same way as CTRStream.
class FrameCipher {
 public:
    explicit FrameCipher(const FileKey& key);
    // Writes the ciphertext and then the tag to `out`. Each offset may be sealed only once.
    bool Seal(const Frame& frame, const char* plain, char* out) const;
    // Returns false unless the frame is authentic. `out` may equal `sealed`.
    bool Open(const Frame& frame, const char* sealed, char* out) const;

 private:
    // Encrypts or decrypts a frame up to its tag. Returns null on failure.
    EVP_CIPHER_CTX* Apply(const Frame& frame, bool encrypts, const char* in, char* out) const;

    FileKey key_;
    uint64_t number_;
};

}  // namespace warbler
