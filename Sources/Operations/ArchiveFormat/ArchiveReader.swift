import Encryption
import Glibc
import MatrixModel
import Primitives

/// A reader that streams an untrusted archive from a file or a pipe in constant memory.
///
/// It validates the container and the order of the sections, but not the fields of the records.
/// Every error is an `ArchiveFailure` that names the file and the line.
///
/// - SeeAlso: `Specs/Formats/Archive.md`.
package final class ArchiveReader {
    private static let partBytesMax = 16 << 20
    private static let chunkBytes = 1 << 20
    /// The limits on which the server's readers rely.
    private static let recordLimits = JSONLimits(bytes: ArchiveRecord.bytesMax, values: 1 << 21)

    /// The name of the server to which the archive belongs.
    package private(set) var serverName = ""
    /// The product that the data comes from, such as `synapse`.
    package private(set) var source = ""
    /// The number of records that were read.
    package private(set) var counts: [ArchiveRecordKind: Int] = [:]

    private let descriptor: Int32
    private var digest: DigestBuilder? = DigestBuilder()
    private var file = "manifest.json"
    private var line = 1
    private var current: JSONView?
    private var lines: ArraySlice<UInt8> = []
    /// The current section, followed by those that can still come.
    private var sections = ArchiveSection.allCases[...]

    /// Reads the manifest. The caller keeps the ownership of the descriptor.
    package init(from descriptor: Int32) throws {
        self.descriptor = descriptor
        let other = failure("This is not a Warbler archive. If it is compressed, decompress it")
        guard let header = TarHeader(try read(TarHeader.blockBytes)), header.name == file else {
            throw other
        }
        let manifest = try parse(content(of: header)[...])
        guard manifest["format"]?.string == "warbler-archive",
            let name = manifest["server_name"]?.string, ServerName(name) != nil,
            let source = manifest["source"]?.string, source.utf8.count <= 64,
            source.utf8.allSatisfy({ 0x20...0x7E ~= $0 })
        else { throw other }
        guard manifest["version"]?.integer == 1 else {
            throw failure("This release reads only archives of version 1. Upgrade Warbler")
        }
        (serverName, self.source) = (name, source)
    }

    /// The file and the line of the last record.
    package var location: String { "\(file), line \(max(line, 1))" }

    /// Returns an error about the last record.
    package func failure(_ problem: String) -> ArchiveFailure {
        // The administrator cannot open a piped archive, but can find the ID in the source.
        let field = current?["event_id"] ?? current?["room_id"] ?? current?["user_id"]
        let id = field?.string.map {
            " (in the record of \(String($0.prefix(255)).debugDescription))"
        }
        return ArchiveFailure("\(location): \(problem)\(id ?? "").")
    }

    /// Returns the next record, or nil after the summary has been verified.
    package func next() throws -> ArchiveRecord? {
        current = nil
        while lines.isEmpty {
            guard digest != nil else { return nil }
            let header = try readHeader()
            if header.name == "summary.json" {
                try verifySummary(header)
            } else {
                try enterSection(ofFileWithSuffix: ".jsonl")
                lines = try content(of: header)[...]
            }
        }
        let text = lines.prefix { $0 != 0x0A }
        lines = lines.dropFirst(text.count + 1)
        line += 1
        let original = try? JSONDocument(parsing: Array(text), limits: Self.recordLimits).root
        let fields = try original ?? simplify(text)
        guard let kind = fields["record"]?.string.flatMap(ArchiveRecordKind.init) else {
            throw failure("The field `record` does not name a known kind of record")
        }
        if let section = kind.section, section != sections.first {
            throw failure("A record of the kind \(kind.rawValue) belongs in \(section.rawValue)/")
        }
        current = fields
        counts[kind, default: 0] += 1
        return ArchiveRecord(kind: kind, fields: fields, isSimplified: original == nil)
    }

    /// Reads the content of the last record, which is a `media` record, in chunks of up to 1 MiB.
    package func readMedia(size: Int, _ body: ([UInt8]) throws -> Void) throws {
        guard lines.isEmpty else { throw failure("A media record must be the last in its file") }
        let record = (file, line)
        let header = try readHeader()
        try enterSection(ofFileWithSuffix: ".bin")
        guard header.size == size else { throw failure("The size differs from the media record") }
        for offset in stride(from: 0, to: size, by: Self.chunkBytes) {
            let chunk = try read(min(Self.chunkBytes, size - offset))
            digest?.update(chunk)
            try body(chunk)
        }
        _ = try read(header.padding)
        (file, line) = record
    }

    private func enterSection(ofFileWithSuffix suffix: String) throws {
        let parts = file.dropLast(suffix.count).split(
            separator: "/",
            omittingEmptySubsequences: false
        )
        guard file.hasSuffix(suffix), parts.count == 2, UInt64(parts[1]) != nil,
            let index = sections.firstIndex(where: { $0.rawValue == parts[0] })
        else { throw failure("A file of this name cannot appear at this place in an archive") }
        sections = sections[index...]
    }

    private func verifySummary(_ header: TarHeader) throws {
        guard let builder = digest.take() else { return }
        let actual = builder.finish().description
        let summary = try parse(content(of: header)[...])
        let problem = "The archive does not match its summary"
        for kind in ArchiveRecordKind.allCases {
            let count = Int64(counts[kind] ?? 0)
            guard summary["records"]?[kind.rawValue]?.integer ?? 0 != count else { continue }
            throw failure("\(problem): it has \(count) \(kind.rawValue) records. Create it again")
        }
        guard summary["sha256"]?.string == actual else {
            throw failure("\(problem): the digest differs. Copy or create it again")
        }
        guard try read(2 * TarHeader.blockBytes).allSatisfy({ $0 == 0 }) else {
            throw failure("The summary must be the last file")
        }
    }

    private func readHeader() throws -> TarHeader {
        guard let header = TarHeader(try read(TarHeader.blockBytes)) else {
            throw failure("The next file is missing or damaged, or is a directory or a link")
        }
        (file, line) = (header.name, 0)
        return header
    }

    private func content(of header: TarHeader) throws -> [UInt8] {
        guard header.size <= Self.partBytesMax else { throw failure("The file exceeds 16 MiB") }
        var content = try read(header.size + header.padding, isText: true)
        content.removeLast(header.padding)
        digest?.update(content)
        return content
    }

    private func simplify(_ text: ArraySlice<UInt8>) throws -> JSONView {
        var writer = JSONWriter()
        try parse(text).writeSimplified(depth: Self.recordLimits.depth, into: &writer)
        return try parse(writer.finish()[...])
    }

    private func parse(_ text: ArraySlice<UInt8>) throws -> JSONView {
        var limits = JSONLimits.stored
        limits.bytes = ArchiveRecord.bytesMax
        do { return try JSONDocument(parsing: Array(text), limits: limits).root } catch {
            throw failure("Invalid JSON: \(error)")
        }
    }

    private func read(_ count: Int, isText: Bool = false) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        var filled = 0
        while filled < count {
            let result = bytes.withUnsafeMutableBytes {
                Glibc.read(descriptor, $0.baseAddress! + filled, count - filled)
            }
            guard result >= 0 || errno == EINTR else {
                throw failure("Cannot read the archive: \(String(cString: strerror(errno)))")
            }
            guard result != 0 else {
                if isText { line = bytes.count { $0 == 0x0A } + 1 }
                throw failure("The archive is truncated. Copy or create it again")
            }
            filled += max(result, 0)
        }
        return bytes
    }
}

extension JSONView {
    /// Writes the value with 0 for what is nested deeper than `depth`, and without the
    /// combining marks that exceed `CombiningMarks.runLimit`. The text never grows.
    fileprivate func writeSimplified(depth: Int, into writer: inout JSONWriter) {
        if let string { return writer.string(CombiningMarks.trim(string)) }
        guard isArray || isObject else { return writer.raw(rawBytes) }
        guard depth > 0 else { return writer.int(0) }
        guard isObject else {
            return writer.array {
                for element in elements { element.writeSimplified(depth: depth - 1, into: &$0) }
            }
        }
        var keys: Set<ByteString> = []
        writer.object {
            for member in members {
                let key = CombiningMarks.trim(member.key)
                guard keys.insert(ByteString(key)).inserted else { continue }
                $0.key(key)
                member.value.writeSimplified(depth: depth - 1, into: &$0)
            }
        }
    }
}
