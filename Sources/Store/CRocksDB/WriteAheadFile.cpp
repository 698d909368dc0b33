#include "WriteAheadFile.h"

#include <algorithm>
#include <string_view>
#include <utility>

namespace warbler {

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;
using rocksdb::Slice;

namespace {

// Between data and room: data may end in zeros.
constexpr std::string_view kEndMark = "WBLEND1.";
// Ciphertext never has so many in a row.
constexpr size_t kZerosMin = 16;
constexpr size_t kRoomBytes = 256 << 10;
// Larger writes make no room: the inode is little beside them, and zeros would double them.
constexpr size_t kSmallWriteBytes = 32 << 10;
constexpr size_t kReadBytes = 32 << 10;

// Where the zeros begin that a file ends in.
IOStatus BeginOfZeros(const rocksdb::FSRandomAccessFile& file, uint64_t size, uint64_t* begin) {
    std::string scratch(kReadBytes, '\0');
    for (*begin = size; *begin > 0;) {
        const size_t count = std::min<uint64_t>(*begin, scratch.size());
        *begin -= count;
        Slice read;
        IOStatus status = file.Read(*begin, count, IOOptions(), &read, &scratch[0], nullptr);
        if (!status.ok()) return status;
        const size_t last = read.ToStringView().find_last_not_of('\0');
        if (last == std::string_view::npos) continue;
        *begin += last + 1;
        break;
    }
    return IOStatus::OK();
}

}  // namespace

WriteAheadFile::WriteAheadFile(std::unique_ptr<rocksdb::FSWritableFile> file,
                               std::unique_ptr<rocksdb::FSRandomRWFile> places)
    : FSWritableFileOwnerWrapper(std::move(file)), places_(std::move(places)) {}

IOStatus WriteAheadFile::Append(const Slice& data, const IOOptions& options,
                                IODebugContext* debug) {
    const uint64_t end = end_ + data.size();
    // A large write comes in pieces, of which the last may be small.
    const bool is_large = data.size() > kSmallWriteBytes;
    const bool wants_room = !std::exchange(was_large_, is_large) && !is_large;
    Slice written = data;
    if (end < size_ || wants_room) {
        bytes_.assign(data.data(), data.size()).append(kEndMark);
        if (end + kEndMark.size() + kZerosMin > size_) bytes_.append(kRoomBytes, '\0');
        written = bytes_;
    }
    // Before the write: one that fails may have left a part.
    size_ = std::max(size_, end_ + written.size());
    IOStatus status = places_->Write(end_, written, options, debug);
    if (status.ok()) end_ = end;
    return status;
}

IOStatus WriteAheadFile::Truncate(uint64_t size, const IOOptions& options, IODebugContext* debug) {
    IOStatus status = target()->Truncate(size, options, debug);
    if (status.ok()) end_ = size_ = size;
    return status;
}

IOStatus WriteAheadFile::Close(const IOOptions& options, IODebugContext* debug) {
    const IOStatus cut = end_ < size_ ? Truncate(end_, options, debug) : IOStatus::OK();
    const IOStatus closed = places_->Close(options, debug);
    const IOStatus last = target()->Close(options, debug);
    return !cut.ok() ? cut : !closed.ok() ? closed : last;
}

IOStatus EndOfWriteAheadFile(rocksdb::FileSystem& files, const std::string& path, uint64_t* end) {
    IOStatus status = files.GetFileSize(path, IOOptions(), end, nullptr);
    if (!status.ok()) return status;
    std::unique_ptr<rocksdb::FSRandomAccessFile> file;
    status = files.NewRandomAccessFile(path, rocksdb::FileOptions(), &file, nullptr);
    if (!status.ok()) return status;
    uint64_t zeros = 0;
    status = BeginOfZeros(*file, *end, &zeros);
    if (!status.ok() || *end - zeros < kZerosMin || zeros < kEndMark.size()) return status;
    char scratch[kEndMark.size()];
    Slice read;
    const uint64_t mark = zeros - sizeof scratch;
    status = file->Read(mark, sizeof scratch, IOOptions(), &read, scratch, nullptr);
    // Without the mark, the last write is torn or the mark damaged: some zeros may be data.
    *end = read.ToStringView() == kEndMark ? mark : zeros + kZerosMin;
    return status;
}

}  // namespace warbler
