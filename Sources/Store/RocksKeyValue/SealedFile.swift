import CRocksDB
package import KeyValue

/// The kind of content in an encrypted file. It is an input to the file's key, so a file of one
/// class cannot be substituted for another.
package enum FileClass: UInt8, Sendable, CaseIterable {
    case table = 1
    case log = 2
    /// The MANIFEST, CURRENT, OPTIONS and IDENTITY files.
    case manifest = 3
    case raft = 4
    case audit = 5
    case infoLog = 6
    case spool = 7
    case temporary = 8
    case media = 9
}

/// Encryption of whole files outside RocksDB, with the same header followed by AES-256-GCM frames.
///
/// Unlike a database file, such a file cannot be decrypted at all if any bit is changed or its end
/// is truncated.
extension DataKeyring {
    /// Returns the encrypted size of `plain` bytes of plaintext.
    package static func sealedSize(of plain: Int) -> Int { Int(wdb_sealed_size(UInt64(plain))) }

    /// Encrypts the contents of a new file with the current epoch.
    package func seal(_ plain: [UInt8], as fileClass: FileClass) throws(StoreError) -> [UInt8] {
        var sealed = [UInt8](repeating: 0, count: Self.sealedSize(of: plain.count))
        try check(wdb_seal(pointer, fileClass.rawValue, plain, plain.count, &sealed))
        return sealed
    }

    /// Decrypts a file produced by `seal`.
    ///
    /// - Throws: `.wrongKey`, `.unknownEpoch` or `.plaintext`, or `.corruption` if the file was
    ///   altered or truncated or has another class.
    package func open(_ sealed: [UInt8], as fileClass: FileClass) throws(StoreError) -> [UInt8] {
        var plain = [UInt8](repeating: 0, count: sealed.count)
        var count = 0
        try check(
            wdb_unseal(pointer, fileClass.rawValue, sealed, sealed.count, &plain, &count)
        )
        plain.removeSubrange(count...)
        return plain
    }
}

/// A streaming encryptor for one file. The caller writes the output in order.
package struct SealedFileWriter: ~Copyable {
    package static let frameBytes = Int(WDB_FRAME_BYTES)

    private let frames: OpaquePointer
    private var number: UInt64 = 0
    private var pending: [UInt8] = []

    /// Starts a file and appends its header, which must be written first, to `header`.
    package init(
        _ keyring: DataKeyring,
        as fileClass: FileClass,
        header: inout [UInt8]
    ) throws(StoreError) {
        var bytes = [UInt8](repeating: 0, count: Int(WDB_HEADER_BYTES))
        var made: OpaquePointer?
        try check(wdb_frames_create(keyring.pointer, fileClass.rawValue, &bytes, &made))
        guard let made else { throw StoreError(.ioError, "cannot initialise the file cipher") }
        frames = made
        header += bytes
    }

    deinit { wdb_frames_free(frames) }

    /// Adds plaintext and returns any encrypted frames that it completes.
    package mutating func append(_ plain: ArraySlice<UInt8>) throws(StoreError) -> [UInt8] {
        pending += plain
        var out: [UInt8] = []
        var start = 0
        // The last frame is known only at the end, so up to one frame is held back.
        while pending.count - start > Self.frameBytes {
            try seal(pending[start..<start + Self.frameBytes], final: false, into: &out)
            start += Self.frameBytes
        }
        pending.removeSubrange(..<start)
        return out
    }

    /// Returns the last frame. Nothing can be appended afterwards.
    package consuming func finish() throws(StoreError) -> [UInt8] {
        var out: [UInt8] = []
        try seal(pending[...], final: true, into: &out)
        return out
    }

    private mutating func seal(
        _ plain: ArraySlice<UInt8>,
        final: Bool,
        into out: inout [UInt8]
    ) throws(StoreError) {
        var sealed = [UInt8](repeating: 0, count: plain.count + Int(WDB_FRAME_TAG_BYTES))
        let result = plain.withUnsafeBufferPointer {
            wdb_frames_seal(frames, number, final, $0.baseAddress, $0.count, &sealed)
        }
        try check(result)
        number += 1
        out += sealed
    }
}

/// A random-access decryptor for the frames of one encrypted file.
package final class SealedFileReader: @unchecked Sendable {
    package static let headerBytes = Int(WDB_HEADER_BYTES)
    package static let sealedFrameBytes = Int(WDB_FRAME_BYTES + WDB_FRAME_TAG_BYTES)

    // This single cipher context is not thread-safe. The type is `Sendable` only so that it can be
    // passed to another thread.
    private let frames: OpaquePointer
    /// The plaintext size of the file in bytes.
    package let count: Int
    package let frameCount: Int

    /// Creates a reader.
    ///
    /// - Parameter header: The first 4,096 bytes of the file.
    /// - Parameter fileBytes: The size of the whole file on disk.
    package init(
        _ keyring: DataKeyring,
        as fileClass: FileClass,
        header: [UInt8],
        fileBytes: Int
    ) throws(StoreError) {
        guard header.count == Self.headerBytes else {
            throw StoreError(.corruption, "the file header is truncated")
        }
        let body = fileBytes - Self.headerBytes
        frameCount = (body + Self.sealedFrameBytes - 1) / Self.sealedFrameBytes
        count = body - frameCount * Int(WDB_FRAME_TAG_BYTES)
        guard body >= Int(WDB_FRAME_TAG_BYTES), count >= 0 else {
            throw StoreError(.corruption, "the encrypted file is truncated")
        }
        var made: OpaquePointer?
        try check(wdb_frames_open(keyring.pointer, fileClass.rawValue, header, &made))
        guard let made else { throw StoreError(.ioError, "cannot initialise the file cipher") }
        frames = made
    }

    deinit { wdb_frames_free(frames) }

    /// Returns the byte range of a frame in the file on disk.
    package func range(ofFrame number: Int) -> Range<Int> {
        let start = Self.headerBytes + number * Self.sealedFrameBytes
        let left = count - number * SealedFileWriter.frameBytes
        let plain = max(0, min(SealedFileWriter.frameBytes, left))
        return start..<start + plain + Int(WDB_FRAME_TAG_BYTES)
    }

    package func open(frame number: Int, _ sealed: [UInt8]) throws(StoreError) -> [UInt8] {
        var plain = [UInt8](repeating: 0, count: max(1, sealed.count))
        try check(
            wdb_frames_unseal(
                frames,
                UInt64(number),
                number == frameCount - 1,
                sealed,
                sealed.count,
                &plain
            )
        )
        plain.removeSubrange((sealed.count - Int(WDB_FRAME_TAG_BYTES))...)
        return plain
    }
}
