import ArchiveFormat
import CZip
import Glibc
import Platform

/// A file on disk or an entry of a zip file.
struct ExportFile {
    enum Location {
        case disk(String)
        case zip(ZipFile, UInt64)
    }

    /// The maximum size of a JSON file, or of one line of a JSON Lines file.
    private static let documentBytesMax = 128 << 20
    private static let chunkBytes = 256 << 10

    /// The name in errors and notes.
    let name: String
    let size: Int
    let location: Location

    /// Calls `body` with a function that returns the next bytes, and no bytes at the end.
    func stream(_ body: (() throws -> [UInt8]) throws -> Void) throws {
        let limit = min(size + 1, Self.chunkBytes)
        var offset = 0
        // A zip bomb can declare a false size.
        func counted(_ chunk: [UInt8]) throws -> [UInt8] {
            offset += chunk.count
            guard chunk.isEmpty ? offset == size : offset <= size else {
                throw ArchiveFailure(damaged: name, "the file does not have its declared size")
            }
            return chunk
        }
        switch location {
        case .disk(let path):
            let file = try OpenFile(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
            try body { try counted(file.read(limit, at: offset)) }
        case .zip(let zip, let index):
            guard let entry = zip_fopen_index(zip.handle, index, 0) else {
                throw ArchiveFailure(damaged: name, String(cString: zip_strerror(zip.handle)))
            }
            defer { withExtendedLifetime(zip) { _ = zip_fclose(entry) } }
            try body {
                var chunk = [UInt8](repeating: 0, count: limit)
                let count = Int(zip_fread(entry, &chunk, UInt64(limit)))
                guard count >= 0 else {
                    throw ArchiveFailure(damaged: name, String(cString: zip_file_strerror(entry)))
                }
                chunk.removeLast(limit - count)
                return try counted(chunk)
            }
        }
    }

    /// Returns the whole content.
    func read() throws -> [UInt8] {
        try Self.checkSize(size, of: name)
        var bytes: [UInt8] = []
        try stream { next in
            while case let chunk = try next(), !chunk.isEmpty { bytes += chunk }
        }
        return bytes
    }

    /// Calls `body` with each line that is not blank, and with its number.
    func forEachLine(_ body: ([UInt8], Int) throws -> Void) throws {
        var (line, number): ([UInt8], Int) = ([], 1)
        func endLine() throws {
            if line.contains(where: { $0 > 0x20 }) { try body(line, number) }
            (line, number) = ([], number + 1)
        }
        try stream { next in
            while case var rest = try next()[...], !rest.isEmpty {
                while let end = rest.firstIndex(of: 0x0A) {
                    line += rest[..<end]
                    rest = rest[(end + 1)...]
                    try endLine()
                }
                line += rest
                try Self.checkSize(line.count, of: "\(name), line \(number)")
            }
        }
        try endLine()
    }

    private static func checkSize(_ size: Int, of place: String) throws {
        guard size <= documentBytesMax else {
            throw ArchiveFailure(
                "\(place) is larger than \(documentBytesMax >> 20) MiB. Split or remove it."
            )
        }
    }
}
