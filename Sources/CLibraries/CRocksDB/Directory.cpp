#include "Directory.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <set>

#include "EncryptedFileSystem.h"
#include "include/CRocksDB.h"

namespace warbler {

using rocksdb::Status;

namespace {

bool HasPrefix(const std::string& text, const char* prefix) {
    return text.compare(0, strlen(prefix), prefix) == 0;
}

bool HasSuffix(const std::string& text, const char* suffix) {
    const size_t count = strlen(suffix);
    return text.size() >= count && text.compare(text.size() - count, count, suffix) == 0;
}

bool IsDatabaseFile(const std::string& name) {
    return name == "CURRENT" || name == "IDENTITY" || name == "LOG" || HasPrefix(name, "LOG.old") ||
           HasPrefix(name, "MANIFEST-") || HasPrefix(name, "OPTIONS-") || HasSuffix(name, ".sst") ||
           HasSuffix(name, ".log") || HasSuffix(name, ".blob") || HasSuffix(name, ".dbtmp");
}

Status SystemError(const std::string& what) {
    const int error = errno;
    const std::string text = what + ": " + strerror(error);
    if (error == ENOSPC || error == EDQUOT) return Status::NoSpace(text);
    return Status::IOError(text);
}

using Header = std::array<uint8_t, kHeaderBytes>;

Status ReadStart(const std::string& path, StoredFile* file, Header* header) {
    const int fd = open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0) return SystemError(path);
    struct stat metadata;
    if (fstat(fd, &metadata) != 0) {
        Status status = SystemError(path);
        close(fd);
        return status;
    }
    file->bytes = static_cast<uint64_t>(metadata.st_size);
    uint8_t* const start = header->data();
    size_t filled = 0;
    while (filled < kHeaderBytes) {
        const ssize_t count = pread(fd, start + filled, kHeaderBytes - filled, filled);
        if (count < 0 && errno == EINTR) continue;
        if (count < 0) {
            Status status = SystemError(path);
            close(fd);
            return status;
        }
        if (count == 0) break;
        filled += static_cast<size_t>(count);
    }
    close(fd);
    file->header_bytes = filled;
    file->encrypted = PeekHeader(start, filled, &file->header);
    file->is_zero = std::all_of(start, start + filled, [](uint8_t byte) { return byte == 0; });
    file->has_magic_so_far = memcmp(start, "WBLENC1\0", std::min<size_t>(filled, 8)) == 0;
    return Status::OK();
}

bool ReadHeader(const std::string& path, Header* header) {
    StoredFile file;
    return ReadStart(path, &file, header).ok() && file.header_bytes == kHeaderBytes;
}

bool Authenticates(const Header& header, const Keyring& keyring) {
    FileKey key;
    return keyring.OpenDatabaseFile(header.data(), &key, nullptr) == HeaderState::kValid;
}

Status Quarantine(const std::string& directory, const std::string& name) {
    const std::string quarantine = directory + "/quarantine";
    if (mkdir(quarantine.c_str(), 0700) != 0 && errno != EEXIST) return SystemError(quarantine);
    for (int copy = 0; copy < 10000; copy++) {
        const std::string to = quarantine + "/" + name + "." + std::to_string(copy);
        if (access(to.c_str(), F_OK) == 0) continue;
        if (rename((directory + "/" + name).c_str(), to.c_str()) != 0) return SystemError(to);
        return Status::OK();
    }
    return Status::IOError("too many files in the quarantine directory: " + quarantine);
}

}  // namespace

Status ListDatabaseFiles(const std::string& directory, std::vector<StoredFile>* out) {
    out->clear();
    DIR* entries = opendir(directory.c_str());
    if (entries == nullptr) {
        if (errno == ENOENT) return Status::OK();
        return SystemError(directory);
    }
    std::vector<std::string> names;
    while (const dirent* entry = readdir(entries)) {
        if (IsDatabaseFile(entry->d_name)) names.emplace_back(entry->d_name);
    }
    closedir(entries);
    std::sort(names.begin(), names.end());
    for (const std::string& name : names) {
        StoredFile file;
        file.name = name;
        Header header;
        Status status = ReadStart(directory + "/" + name, &file, &header);
        if (!status.ok()) {
            // RocksDB deletes obsolete files at any time.
            if (access((directory + "/" + name).c_str(), F_OK) != 0) continue;
            return status;
        }
        out->push_back(std::move(file));
    }
    return Status::OK();
}

bool HasCorruptHeader(const std::string& path, const Keyring& keyring) {
    // The magic, version, suite, epoch and store ID are identical in all files that use one key.
    constexpr size_t kSharedBytes = 32;
    constexpr size_t kEpochOffset = 12;
    const size_t slash = path.rfind('/');
    const std::string directory = slash == std::string::npos ? "." : path.substr(0, slash);
    Header header;
    std::vector<StoredFile> files;
    if (!ReadHeader(path, &header) || Authenticates(header, keyring)) return false;
    if (!ListDatabaseFiles(directory, &files).ok()) return false;
    // An intact header proves that the key ring belongs to this store.
    Header intact;
    std::set<uint32_t> proven;
    for (const StoredFile& file : files) {
        if (!file.encrypted || proven.count(file.header.epoch) > 0) continue;
        Header other;
        if (!ReadHeader(directory + "/" + file.name, &other) || !Authenticates(other, keyring)) {
            continue;
        }
        intact = other;
        proven.insert(file.header.epoch);
    }
    if (proven.empty()) return false;
    for (const uint32_t epoch : keyring.Epochs()) {
        // A wrong key would fail for all of its files, so a single file is no evidence against it.
        const auto count = std::count_if(files.begin(), files.end(), [&](const StoredFile& file) {
            return file.encrypted && file.header.epoch == epoch;
        });
        const bool is_trusted = proven.count(epoch) > 0 || count <= 1;
        Header repaired = header;
        std::copy_n(intact.begin(), kSharedBytes, repaired.begin());
        for (size_t i = 0; i < 4; i++) {
            repaired[kEpochOffset + i] = static_cast<uint8_t>(epoch >> (24 - 8 * i));
        }
        if ((is_trusted && repaired == header) || Authenticates(repaired, keyring)) return true;
        // The conversion to version 2 skips a file with a corrupt header.
        repaired[9] = 1;
        if ((is_trusted && repaired == header) || Authenticates(repaired, keyring)) return true;
    }
    return false;
}

Status PrepareEncryptedDirectory(const std::string& directory, const Keyring& keyring,
                                 bool read_only) {
    std::vector<StoredFile> files;
    Status status = ListDatabaseFiles(directory, &files);
    if (!status.ok()) return status;
    // Check every file before changing any, so that another store's directory is left untouched.
    for (const StoredFile& file : files) {
        if (file.bytes == 0) continue;
        const std::string path = directory + "/" + file.name;
        // Corruption is reported later, if and when the file is read.
        if (file.encrypted) {
            if (file.header_bytes == kHeaderBytes && !keyring.Holds(file.header.epoch) &&
                !HasCorruptHeader(path, keyring)) {
                return Status::IOError(std::string(kUnknownEpochMessage) +
                                       " the key ring has no data key for epoch " +
                                       std::to_string(file.header.epoch) + ": " + path);
            }
        } else if (!file.is_zero && !file.has_magic_so_far && !HasCorruptHeader(path, keyring)) {
            return Status::IOError(std::string(kPlaintextMessage) +
                                   " unencrypted file in an encrypted database: " + path);
        }
        if (file.name == "CURRENT" && (file.bytes < kHeaderBytes || file.is_zero)) {
            return Status::Corruption("torn: " + path);
        }
    }
    if (read_only) return Status::OK();
    for (const StoredFile& file : files) {
        if (file.bytes > 0 && file.bytes < kHeaderBytes) {
            status = Quarantine(directory, file.name);
            if (!status.ok()) return status;
        } else if ((file.name == "IDENTITY" || HasPrefix(file.name, "OPTIONS-")) &&
                   file.encrypted && file.header.epoch != keyring.Current()) {
            // RocksDB reads neither file and writes new ones (the MANIFEST also stores the
            // identity). If the old files stayed, their old key could never be removed.
            if (unlink((directory + "/" + file.name).c_str()) != 0) {
                return SystemError(directory + "/" + file.name);
            }
        }
    }
    return Status::OK();
}

}  // namespace warbler
