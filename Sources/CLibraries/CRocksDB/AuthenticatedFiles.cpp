#include "AuthenticatedFiles.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "EncryptedFiles.h"

namespace warbler {

using rocksdb::FSRandomAccessFile;
using rocksdb::FSSequentialFile;
using rocksdb::FSWritableFile;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

namespace {

constexpr size_t kTableFrameBytes = 4096;
constexpr size_t kStoredTableFrameBytes = kTableFrameBytes + kFrameTagBytes;
// The block size of RocksDB's record files. No frame spans two blocks, so one corrupt byte loses at
// most one block.
constexpr size_t kBlockBytes = 32768;
constexpr size_t kFrameOverheadBytes = kFramePrefixBytes + kFrameTagBytes;
// A record header has a checksum (4 bytes), a little-endian length (2) and a type (1).
constexpr size_t kRecordHeaderBytes = 7;
// The amount of data that is read or written with one system call.
constexpr size_t kChunkBytes = 64 << 10;

// Reads into `buffer`, which is shorter than `count` only at the end of the file.
IOStatus ReadInto(const FSRandomAccessFile& file, uint64_t position, size_t count,
                  std::string* buffer) {
    buffer->resize(count);
    Slice read;
    // Memory-mapped reads are disabled, so the bytes always arrive in the buffer.
    IOStatus status = file.Read(position, count, IOOptions(), &read, buffer->data(), nullptr);
    buffer->resize(status.ok() ? read.size() : 0);
    return status;
}

class Writer : public EncryptedWritableFile {
 public:
    Writer(std::unique_ptr<FSWritableFile> file, const FileKey& key, std::string header,
           bool is_table)
        : EncryptedWritableFile(std::move(file)),
          cipher_(key),
          is_table_(is_table),
          output_(std::move(header)) {}

    using EncryptedWritableFile::Append;
    IOStatus Append(const Slice& data, const IOOptions&, IODebugContext*) override {
        const size_t frame_bytes = is_table_ ? kTableFrameBytes : kBlockBytes;
        for (Slice rest = data; status_.ok() && !rest.empty();) {
            if (is_table_ && sealed_ % frame_bytes != 0) {
                return IOStatus::NotSupported("a table cannot be written after it was synced");
            }
            const size_t room = frame_bytes - sealed_ % frame_bytes - pending_.size();
            const size_t count = std::min(rest.size(), room);
            const bool ends_frame = !is_table_ || count == room;
            if (ends_frame && pending_.empty()) {
                Seal(Slice(rest.data(), count));
            } else {
                pending_.append(rest.data(), count);
                if (ends_frame) Seal(pending_);
            }
            rest.remove_prefix(count);
            if (rest.empty() || output_.size() >= kChunkBytes) WriteOutput();
        }
        return status_;
    }
    IOStatus Truncate(uint64_t, const IOOptions&, IODebugContext*) override {
        return IOStatus::NotSupported("an authenticated file cannot be truncated by its writer");
    }
    IOStatus Sync(const IOOptions& options, IODebugContext* debug) override {
        IOStatus status = FinishTable();
        return status.ok() ? file_->Sync(options, debug) : status;
    }
    IOStatus Fsync(const IOOptions& options, IODebugContext* debug) override {
        IOStatus status = FinishTable();
        return status.ok() ? file_->Fsync(options, debug) : status;
    }
    IOStatus Close(const IOOptions& options, IODebugContext* debug) override {
        IOStatus status = FinishTable();
        IOStatus closed = file_->Close(options, debug);
        return status.ok() ? closed : status;
    }
    uint64_t GetFileSize(const IOOptions&, IODebugContext*) override {
        return sealed_ + pending_.size();
    }

 private:
    // Adds a frame to the output. `plain` must include all pending data.
    void Seal(const Slice& plain) {
        const Frame frame{sealed_, plain.size()};
        // Advance before writing: even a failed write consumes the nonce.
        sealed_ += frame.count;
        if (!is_table_) output_.append(frame.Prefix().data(), kFramePrefixBytes);
        const size_t start = output_.size();
        output_.resize(start + frame.count + kFrameTagBytes);
        if (!cipher_.Seal(frame, plain.data(), &output_[start])) {
            status_ = IOStatus::IOError("an OpenSSL operation failed");
        }
        pending_.clear();
    }

    void WriteOutput() {
        if (status_.ok()) status_ = file_->Append(output_, IOOptions(), nullptr);
        output_.clear();
    }

    // Writes the last, short frame of a table. A write-ahead file may be synced during an append,
    // so its state must not be read here.
    IOStatus FinishTable() {
        if (!is_table_) return IOStatus::OK();
        if (!pending_.empty()) {
            Seal(pending_);
            WriteOutput();
        }
        return status_;
    }

    const FrameCipher cipher_;
    const bool is_table_;
    std::string output_;   // the bytes for the next write; at first, the file header
    std::string pending_;  // the plaintext of the next frame
    uint64_t sealed_ = 0;  // the size of the plaintext in all earlier frames
    IOStatus status_;      // the first failure, after which nothing is written
};

class Table : public FSRandomAccessFile {
 public:
    Table(std::unique_ptr<FSRandomAccessFile> file, const FileKey& key, std::string path)
        : file_(std::move(file)), cipher_(key), path_(std::move(path)) {}

    IOStatus Read(uint64_t offset, size_t count, const IOOptions&, Slice* result, char* scratch,
                  IODebugContext*) const override {
        *result = Slice(scratch, 0);
        thread_local std::string stored;
        size_t done = 0;
        for (bool is_at_end = false; done < count && !is_at_end;) {
            const size_t wanted = StoredBytes(offset + done, std::min(count - done, kChunkBytes));
            IOStatus status = ReadInto(*file_, Position(offset + done), wanted, &stored);
            if (!status.ok()) return status;
            is_at_end = stored.size() < wanted;
            for (size_t at = 0; at + kFrameTagBytes < stored.size(); at += kStoredTableFrameBytes) {
                const size_t skip = (offset + done) % kTableFrameBytes;
                const Frame frame{offset + done - skip,
                                  std::min(stored.size() - at - kFrameTagBytes, kTableFrameBytes)};
                const bool is_whole = skip == 0 && frame.count <= count - done;
                char* const plain = is_whole ? scratch + done : &stored[at];
                if (!cipher_.Open(frame, &stored[at], plain)) {
                    memset(plain, 0, frame.count);
                    return IOStatus::Corruption("the data at byte " +
                                                std::to_string(Position(frame.offset)) +
                                                " failed authentication: " + path_);
                }
                if (skip >= frame.count) break;
                const size_t step = std::min(frame.count - skip, count - done);
                if (!is_whole) memcpy(scratch + done, plain + skip, step);
                done += step;
            }
        }
        *result = Slice(scratch, done);
        return IOStatus::OK();
    }
    IOStatus Prefetch(uint64_t offset, size_t count, const IOOptions& options,
                      IODebugContext* debug) override {
        return file_->Prefetch(Position(offset), StoredBytes(offset, count), options, debug);
    }
    void Hint(AccessPattern pattern) override { file_->Hint(pattern); }

 private:
    // Returns the position in the file of the frame that contains a data offset.
    static uint64_t Position(uint64_t offset) {
        return kHeaderBytes + offset / kTableFrameBytes * kStoredTableFrameBytes;
    }
    // Returns the stored size of the frames that contain a range of data.
    static size_t StoredBytes(uint64_t offset, size_t count) {
        return Position(offset + count + kTableFrameBytes - 1) - Position(offset);
    }

    const std::unique_ptr<FSRandomAccessFile> file_;
    const FrameCipher cipher_;
    const std::string path_;
};

class SequentialTable : public FSSequentialFile {
 public:
    explicit SequentialTable(std::unique_ptr<FSRandomAccessFile> table)
        : table_(std::move(table)) {}

    IOStatus Read(size_t count, const IOOptions& options, Slice* result, char* scratch,
                  IODebugContext* debug) override {
        IOStatus status = table_->Read(offset_, count, options, result, scratch, debug);
        offset_ += result->size();
        return status;
    }
    IOStatus Skip(uint64_t count) override {
        offset_ += count;
        return IOStatus::OK();
    }

 private:
    const std::unique_ptr<FSRandomAccessFile> table_;
    uint64_t offset_ = 0;
};

class Records : public FSSequentialFile {
 public:
    Records(std::unique_ptr<FSRandomAccessFile> file, const FileKey& key, uint64_t end)
        : file_(std::move(file)), cipher_(key), end_(end) {}

    IOStatus Read(size_t count, const IOOptions&, Slice* result, char* scratch,
                  IODebugContext*) override {
        size_t done = 0;
        while (done < count && (!unread_.empty() || Advance())) {
            const size_t step = std::min(count - done, unread_.size());
            memcpy(scratch + done, unread_.data(), step);
            unread_.remove_prefix(step);
            done += step;
        }
        *result = Slice(scratch, status_.ok() ? done : 0);
        return status_;
    }
    IOStatus Skip(uint64_t) override {
        return IOStatus::NotSupported("an authenticated record file is read from its start");
    }

 private:
    // Puts the next piece of data into `unread_`. Returns false at the end of the file.
    bool Advance() {
        if (offset_ >= lost_until_) {
            if (position_ + kFramePrefixBytes > end_) return false;
            const Frame frame = Frame::FromPrefix(Stored(position_));
            if (frame.offset == offset_ && Open(frame, position_)) {
                position_ += frame.count + kFrameOverheadBytes;
            } else if (!SkipCorruption(frame)) {
                return false;
            }
        }
        if (offset_ < lost_until_) MakeInvalidRecord();
        unread_ = plain_;
        offset_ += plain_.size();
        return status_.ok();
    }

    // Moves to the next authentic frame and sets `lost_until_`. Returns false if `invalid` is only
    // an interrupted write at the end of the file.
    bool SkipCorruption(const Frame& invalid) {
        const uint64_t start = position_;
        for (position_++; status_.ok() && position_ + kFrameOverheadBytes < end_; position_++) {
            const Frame next = Frame::FromPrefix(Stored(position_));
            if (next.offset > offset_ && next.offset - offset_ <= position_ - start &&
                Open(next, position_)) {
                lost_until_ = next.offset;
                return true;
            }
        }
        position_ = end_;
        const size_t rest = std::max<uint64_t>(end_ - start, kFrameOverheadBytes) -
                            kFrameOverheadBytes;
        // A complete frame with a corrupt size can also point beyond the end of the file.
        if (invalid.offset == offset_ && invalid.count > rest && !Open({offset_, rest}, start)) {
            return false;
        }
        lost_until_ = offset_ + std::max(rest, kRecordHeaderBytes);
        return true;
    }

    // Fills `plain_` with a substitute for the lost data in the current block.
    void MakeInvalidRecord() {
        plain_.assign(std::min(lost_until_ - offset_, kBlockBytes - offset_ % kBlockBytes), '\xFF');
        if (plain_.size() < kRecordHeaderBytes) return;
        const size_t length = plain_.size() - kRecordHeaderBytes;
        plain_[4] = static_cast<char>(length);
        plain_[5] = static_cast<char>(length >> 8);
        plain_[6] = 1;
    }

    // Decrypts the frame at `position` into `plain_`, and returns whether it is authentic.
    bool Open(const Frame& frame, uint64_t position) {
        if (frame.count > kBlockBytes || position + frame.count + kFrameOverheadBytes > end_) {
            return false;
        }
        plain_.resize(frame.count);
        return cipher_.Open(frame, Stored(position) + kFramePrefixBytes, plain_.data());
    }

    // Returns enough bytes from `position` for the largest frame, with zeros beyond the file.
    const char* Stored(uint64_t position) {
        constexpr size_t kWindowBytes = 4 * kChunkBytes;
        if (position < window_start_ ||
            position + kBlockBytes + kFrameOverheadBytes > window_start_ + window_.size()) {
            window_start_ = position;
            if (status_.ok()) status_ = ReadInto(*file_, position, kWindowBytes, &window_);
            window_.resize(kWindowBytes);
        }
        return &window_[position - window_start_];
    }

    const std::unique_ptr<FSRandomAccessFile> file_;
    const FrameCipher cipher_;
    const uint64_t end_;
    uint64_t position_ = kHeaderBytes;  // of the next frame in the file
    uint64_t offset_ = 0;               // of the data that follows `plain_`
    uint64_t lost_until_ = 0;           // the offset at which authentic data continues
    std::string plain_;
    Slice unread_;  // the part of `plain_` that has not been returned
    std::string window_;
    uint64_t window_start_ = 0;
    IOStatus status_;  // the first read error
};

}  // namespace

uint64_t TableDataBytes(uint64_t stored_bytes) {
    const uint64_t last = std::max<uint64_t>(stored_bytes % kStoredTableFrameBytes, kFrameTagBytes);
    return stored_bytes / kStoredTableFrameBytes * kTableFrameBytes + last - kFrameTagBytes;
}

uint64_t RecordPosition(const FSRandomAccessFile& file, uint64_t offset) {
    uint64_t position = kHeaderBytes;
    std::string prefix;
    for (uint64_t start = 0; start < offset;) {
        if (!ReadInto(file, position, kFramePrefixBytes, &prefix).ok()) break;
        if (prefix.size() < kFramePrefixBytes) break;
        const Frame frame = Frame::FromPrefix(prefix.data());
        if (frame.offset != start) break;
        if (offset < start + frame.count) return position + kFramePrefixBytes + offset - start;
        start += frame.count;
        position += frame.count + kFrameOverheadBytes;
    }
    return position;
}

std::unique_ptr<FSWritableFile> NewAuthenticatedWriter(std::unique_ptr<FSWritableFile> file,
                                                       const FileKey& key, std::string header,
                                                       bool is_table) {
    return std::make_unique<Writer>(std::move(file), key, std::move(header), is_table);
}

std::unique_ptr<FSRandomAccessFile> NewAuthenticatedTable(std::unique_ptr<FSRandomAccessFile> file,
                                                          const FileKey& key, std::string path) {
    return std::make_unique<Table>(std::move(file), key, std::move(path));
}

std::unique_ptr<FSSequentialFile> NewSequentialTable(std::unique_ptr<FSRandomAccessFile> table) {
    return std::make_unique<SequentialTable>(std::move(table));
}

std::unique_ptr<FSSequentialFile> NewAuthenticatedRecords(std::unique_ptr<FSRandomAccessFile> file,
                                                          const FileKey& key, uint64_t end) {
    return std::make_unique<Records>(std::move(file), key, end);
}

}  // namespace warbler
