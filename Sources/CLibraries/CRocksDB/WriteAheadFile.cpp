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

// Separates the data from the zero padding, because the data itself may end in zeros.
constexpr std::string_view kEndMarker = "WBLEND1.";
// Ciphertext never contains this many consecutive zeros.
constexpr size_t kZerosMin = 16;
constexpr size_t kPaddingBytes = 256 << 10;
// Larger writes add no padding: the inode update is small in comparison, and the zeros would double
// the bytes written.
constexpr size_t kSmallWriteBytes = 32 << 10;
constexpr size_t kReadBytes = 32 << 10;

// Finds the offset at which the file's trailing zeros begin.
IOStatus FindTrailingZeros(const rocksdb::FSRandomAccessFile& file, uint64_t size,
                           uint64_t* begin) {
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

WriteAheadFile::WriteAheadFile(std::unique_ptr<rocksdb::FSWritableFile> file)
    : FSWritableFileOwnerWrapper(std::move(file)) {}

IOStatus WriteAheadFile::Append(const Slice& data, const IOOptions& options,
                                IODebugContext* debug) {
    const uint64_t end = end_ + data.size();
    // A large write arrives in chunks, and its last chunk may be small.
    const bool is_large = data.size() > kSmallWriteBytes;
    const bool wants_padding = !std::exchange(was_large_, is_large) && !is_large;
    Slice written = data;
    if (end < size_ || wants_padding) {
        bytes_.assign(data.data(), data.size()).append(kEndMarker);
        if (end + kEndMarker.size() + kZerosMin > size_) bytes_.append(kPaddingBytes, '\0');
        written = bytes_;
    }
    // Update the size first, because a failed write may still have written some bytes.
    size_ = std::max(size_, end_ + written.size());
    IOStatus status = target()->PositionedAppend(written, end_, options, debug);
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
    const IOStatus closed = target()->Close(options, debug);
    return cut.ok() ? closed : cut;
}

IOStatus EndOfWriteAheadFile(rocksdb::FileSystem& files, const std::string& path, uint64_t* end) {
    IOStatus status = files.GetFileSize(path, IOOptions(), end, nullptr);
    if (!status.ok()) return status;
    std::unique_ptr<rocksdb::FSRandomAccessFile> file;
    status = files.NewRandomAccessFile(path, rocksdb::FileOptions(), &file, nullptr);
    if (!status.ok()) return status;
    uint64_t zeros = 0;
    status = FindTrailingZeros(*file, *end, &zeros);
    if (!status.ok() || *end - zeros < kZerosMin || zeros < kEndMarker.size()) return status;
    char scratch[kEndMarker.size()];
    Slice read;
    const uint64_t marker = zeros - sizeof scratch;
    status = file->Read(marker, sizeof scratch, IOOptions(), &read, scratch, nullptr);
    // Without the marker, the last write is torn or the marker is corrupt. Some zeros may be data.
    *end = read.ToStringView() == kEndMarker ? marker : zeros + kZerosMin;
    return status;
}

}  // namespace warbler
