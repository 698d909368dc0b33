import Encryption
import Glibc
package import MatrixModel

/// A writer that streams an archive to a file or a pipe in constant memory.
///
/// Add accounts, uploaded files, rooms and account items in that order, and then call `finish()`.
/// Every method throws `ArchiveFailure` if the output fails.
///
/// - SeeAlso: `Specs/Formats/Archive.md`.
package final class ArchiveWriter {
    /// The size from which records continue in a new file.
    private static let partBytes = 1 << 20

    /// The number of records that were added.
    package private(set) var counts: [ArchiveRecordKind: Int] = [:]

    private let descriptor: Int32
    private var digest: DigestBuilder? = DigestBuilder()
    private var section = ArchiveSection.accounts
    private var lines: [UInt8] = []
    private var partCount = 0

    /// Writes the manifest. The caller keeps the ownership of the descriptor.
    ///
    /// - Parameter source: The product that the data comes from, such as `synapse`.
    package init(to descriptor: Int32, serverName: String, source: String) throws {
        self.descriptor = descriptor
        let manifest: JSONValue = [
            "format": "warbler-archive", "version": 1, "server_name": .string(serverName),
            "source": .string(source),
        ]
        try writeFile("manifest.json", manifest.serialized() + [0x0A])
    }

    /// Adds a record whose other members `fields` writes.
    package func add(_ kind: ArchiveRecordKind, _ fields: (inout JSONWriter) throws -> Void) throws
    {
        var writer = JSONWriter()
        writer.beginObject()
        writer.member("record", kind.rawValue)
        try fields(&writer)
        writer.endObject()
        let next = kind.section ?? section
        if next != section || kind == .room || lines.count >= Self.partBytes { try flush() }
        section = next
        // Copied JSON can contain line breaks, but only as white space.
        lines += writer.finish().map { $0 == 0x0A ? 0x20 : $0 }
        lines.append(0x0A)
        counts[kind, default: 0] += 1
    }

    /// Adds a record with those members of an object that are not null.
    package func add(_ kind: ArchiveRecordKind, _ fields: JSONValue) throws {
        try add(kind) { writer in
            for member in fields.members ?? [] where member.value != .null {
                writer.key(member.key)
                writer.value(member.value)
            }
        }
    }

    /// Adds a note for the report.
    ///
    /// - Parameter reason: A sentence without identifiers, by which the report groups the notes.
    /// - Parameter subject: The affected record of the source, without content or secrets.
    package func addNote(
        _ effect: NoteEffect,
        _ reason: String,
        subject: String? = nil,
        count: Int = 1
    ) throws {
        try add(.note) { writer in
            writer.member("effect", effect.rawValue)
            writer.member("reason", reason)
            if let subject { writer.member("subject", subject) }
            if count != 1 { writer.member("count", count) }
        }
    }

    /// Adds a `media` record and its content.
    ///
    /// - Parameter fields: The fields of the record, apart from `size`.
    /// - Parameter read: Returns the next bytes of the content, and no bytes at the end.
    package func addMedia(_ fields: JSONValue, size: Int, read: () throws -> [UInt8]) throws {
        let id = fields["media_id"]?.string ?? ""
        guard size <= TarHeader.sizeMax else {
            throw ArchiveFailure("The file \(id) is larger than 8 GiB. Remove it from the source.")
        }
        var fields = fields
        fields["size"] = .integer(Int64(size))
        try add(.media, fields)
        try flush()
        let header = TarHeader(name: partName + ".bin", size: size)
        try write(header.encoded)
        var remaining = size
        while remaining >= 0, case let chunk = try read(), !chunk.isEmpty {
            remaining -= chunk.count
            digest?.update(chunk)
            try write(chunk)
        }
        guard remaining == 0 else {
            throw ArchiveFailure("The file \(id) does not have the expected \(size) bytes.")
        }
        try write([UInt8](repeating: 0, count: header.padding))
    }

    /// Writes the summary, without which a reader rejects the archive.
    package func finish() throws {
        try flush()
        let records = ArchiveRecordKind.allCases.compactMap { kind in
            counts[kind].map { JSONValue.Member(kind.rawValue, .integer(Int64($0))) }
        }
        guard let digest = digest.take() else { preconditionFailure("the archive is finished") }
        let summary: JSONValue = [
            "records": .object(records), "sha256": .string(digest.finish().description),
        ]
        try writeFile("summary.json", summary.serialized() + [0x0A])
        try write([UInt8](repeating: 0, count: 2 * TarHeader.blockBytes))
    }

    private var partName: String {
        "\(section.rawValue)/\(String(1_000_000_000 + partCount).dropFirst())"
    }

    private func flush() throws {
        guard !lines.isEmpty else { return }
        partCount += 1
        try writeFile(partName + ".jsonl", lines)
        lines.removeAll(keepingCapacity: true)
    }

    private func writeFile(_ name: String, _ content: [UInt8]) throws {
        let header = TarHeader(name: name, size: content.count)
        digest?.update(content)
        try write(header.encoded + content + [UInt8](repeating: 0, count: header.padding))
    }

    private func write(_ bytes: [UInt8]) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            guard count >= 0 || errno == EINTR else {
                throw ArchiveFailure(
                    "Cannot write the archive: \(String(cString: strerror(errno)))."
                )
            }
            rest = rest.dropFirst(max(count, 0))
        }
    }
}
