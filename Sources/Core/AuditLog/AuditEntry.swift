import MatrixModel
package import Primitives

/// A name and value in an audit entry. Both are truncated, and characters that could control a
/// terminal or break a line are replaced.
package struct AuditDetail: Hashable, Sendable {
    private static let valueBytesMax = 512

    package let name: String
    package let value: String

    package init(_ name: String, _ value: String) {
        self.name = Self.sanitized(name, bytesMax: 64)
        self.value = Self.sanitized(value, bytesMax: Self.valueBytesMax)
    }

    package static func change(from before: String, to after: String) -> [AuditDetail] {
        split("before", before) + split("after", after)
    }

    /// Returns details named `name`, `name.2`, `name.3` and so on, whose values together contain
    /// all of `text`. A list is divided between its items where possible.
    package static func split(_ name: String, _ text: String) -> [AuditDetail] {
        guard text.utf8.count > valueBytesMax else { return [AuditDetail(name, text)] }
        var (values, bytes, isAfterItem) = ([""], 0, false)
        for scalar in text.unicodeScalars {
            // Any other character, or its replacement, has at most four bytes.
            let width = (0x20..<0x7F).contains(scalar.value) ? 1 : 4
            if bytes + width > (isAfterItem ? valueBytesMax - 64 : valueBytesMax) {
                values.append("")
                bytes = 0
            }
            values[values.count - 1].unicodeScalars.append(scalar)
            bytes += width
            isAfterItem = scalar == "," || scalar == " "
        }
        return values.enumerated().map { AuditDetail($0 == 0 ? name : "\(name).\($0 + 1)", $1) }
    }

    /// Whether this detail continues the value of an earlier one. See `split`.
    package var isContinuation: Bool { name.utf8.contains(UInt8(ascii: ".")) }

    private static func sanitized(_ text: String, bytesMax: Int) -> String {
        if text.utf8.count <= bytesMax, text.utf8.allSatisfy({ (0x20..<0x7F).contains($0) }) {
            return text
        }
        var result = ""
        for scalar in text.unicodeScalars {
            switch scalar.properties.generalCategory {
            case .control, .format, .lineSeparator, .paragraphSeparator: result += "\u{FFFD}"
            default: result.unicodeScalars.append(scalar)
            }
            guard result.utf8.count > bytesMax else { continue }
            while result.utf8.count > bytesMax - 3 { result.unicodeScalars.removeLast() }
            return result + "..."
        }
        return result
    }
}

/// An entry of the audit log, which is one leaf of its Merkle tree. It is a JSON object in which
/// personal data is encrypted. See `Specs/Formats/Audit.md`.
package struct AuditEntry: Hashable, Sendable {
    private static let version = 1
    /// The maximum number of details. It keeps an entry within the limit of 65,535 bytes for one
    /// entry in a bundle.
    package static let detailsMax = 24

    package var time: WallTime
    package var action: String
    package var outcome: String
    package var details: [AuditDetail]
    package var sealed: [SealedPart]

    package init(
        time: WallTime,
        action: String,
        outcome: String,
        details: [AuditDetail] = [],
        sealed: [SealedPart] = []
    ) {
        self.time = time
        self.action = action
        self.outcome = outcome
        self.details = details
        self.sealed = sealed
    }

    /// Returns the value of an unencrypted detail.
    package subscript(name: String) -> String? { details.first { $0.name == name }?.value }

    package var encoded: [UInt8] {
        var writer = JSONWriter(reserving: 512)
        writer.object { entry in
            entry.member("version", Self.version)
            entry.member("time", Int64(clamping: time.milliseconds))
            entry.members([AuditDetail("action", action), AuditDetail("outcome", outcome)])
            entry.key("details")
            entry.object { $0.members(details.prefix(Self.detailsMax)) }
            entry.key("encrypted")
            entry.object { parts in
                for part in sealed {
                    parts.key(part.kind.rawValue)
                    parts.string(Base64.encode(part.bytes))
                }
            }
        }
        return writer.finish()
    }

    /// Returns nil if `bytes` is not a valid entry of this version.
    package init?(_ bytes: [UInt8]) {
        guard let root = try? JSONDocument(parsing: bytes).root,
            root["version"]?.integer == Int64(Self.version),
            let time = root["time"]?.integer.flatMap(UInt64.init(exactly:)),
            let action = root["action"]?.string, let outcome = root["outcome"]?.string,
            let details = root["details"], let sealed = root["encrypted"]
        else { return nil }
        self.init(
            time: WallTime(milliseconds: time),
            action: action,
            outcome: outcome,
            details: details.details
        )
        for member in sealed.members {
            guard let kind = SealedPart.Kind(rawValue: member.key),
                let bytes = member.value.stringBytes.flatMap({ Base64.decode($0) })
            else { return nil }
            self.sealed.append(SealedPart(kind: kind, bytes: bytes))
        }
    }
}

extension JSONWriter {
    /// Writes the details as object members. If several have the same name, only the first is
    /// written.
    mutating func members(_ details: some Sequence<AuditDetail>) {
        var names: Set<ByteString> = []
        for detail in details where names.insert(ByteString(detail.name)).inserted {
            key(detail.name)
            string(detail.value)
        }
    }
}

extension JSONView {
    var details: [AuditDetail] { members.map { AuditDetail($0.key, $0.value.string ?? "") } }
}
