package import AdminProtocol
import BackupFormat
import Platform
package import Primitives

/// The backup targets from which a restored node still has to download uploaded files. They are
/// stored in the data directory, encrypted with the server keys.
///
/// - SeeAlso: `Specs/Formats/BackupDownloads.md`
package struct FileSources: Hashable, Sendable {
    private static let version: UInt8 = 1
    private static let bytesMax = 16 << 20

    /// The targets with their credentials, in the order in which they are tried.
    let targets: [FetchFilesRequest.Source]
    /// The time as of which the targets are read, or nil for their current state.
    let asOf: WallTime?

    package init(_ targets: [FetchFilesRequest.Source], asOf: WallTime?) {
        self.targets = targets
        self.asOf = asOf
    }

    /// The plaintext of the file.
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.u8(Self.version)
        writer.varint(asOf?.milliseconds ?? 0)
        writer.varint(targets.count)
        for source in targets {
            writer.string(source.target)
            writer.string(source.access)
        }
        return writer.bytes
    }

    /// Decodes the plaintext of the file.
    package init(decoding bytes: [UInt8]) throws {
        var reader = ByteReader(bytes)
        let version = try reader.u8()
        guard version == Self.version else { throw DecodeError.unknownVersion(UInt64(version)) }
        let time: UInt64 = try reader.varint()
        var targets: [FetchFilesRequest.Source] = []
        for _ in 0..<(try reader.count(limit: bytes.count)) {
            targets.append(.init(target: try reader.string(), access: try reader.string()))
        }
        try reader.expectEnd()
        self.init(targets, asOf: time == 0 ? nil : WallTime(milliseconds: time))
    }

    static func path(in directory: String) -> String { directory + "/restoring-files" }

    static func read(in directory: String, with keys: BackupKeys) throws -> FileSources {
        let sealed = try readSmallFile(path(in: directory), limit: bytesMax) ?? []
        return try FileSources(decoding: hexadecimalBytes(keys.open(access: sealed)) ?? [])
    }

    func write(in directory: String, with keys: BackupKeys) throws {
        try replaceFile(keys.seal(access: hexadecimal(encoded)), at: Self.path(in: directory))
    }
}
