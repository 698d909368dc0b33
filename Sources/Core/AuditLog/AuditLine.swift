import MatrixModel
package import Primitives

/// One thing that a line says. Whatever it is made of, it is short and has nothing in it that steers a terminal or
/// breaks a line.
package struct AuditDetail: Hashable, Sendable {
    package let name: String
    package let value: String

    package init(_ name: String, _ value: String) {
        self.name = Self.tamed(name, bytesMax: 64)
        self.value = Self.tamed(value, bytesMax: 512)
    }

    package static func change(from before: String, to after: String) -> [AuditDetail] {
        [AuditDetail("before", before), AuditDetail("after", after)]
    }

    private static func tamed(_ text: String, bytesMax: Int) -> String {
        if text.utf8.count <= bytesMax, text.utf8.allSatisfy({ (0x20..<0x7F).contains($0) }) {
            return text
        }
        var tame = ""
        for scalar in text.unicodeScalars {
            switch scalar.properties.generalCategory {
            case .control, .format, .lineSeparator, .paragraphSeparator: tame += "\u{FFFD}"
            default: tame.unicodeScalars.append(scalar)
            }
            guard tame.utf8.count > bytesMax else { continue }
            while tame.utf8.count > bytesMax - 3 { tame.unicodeScalars.removeLast() }
            return tame + "..."
        }
        return tame
    }
}

/// A leaf of the record: one JSON object, drawn in `Specs/Reference/Formats/Audit.md`. What is personal in it is sealed.
package struct AuditLine: Hashable, Sendable {
    private static let version = 1
    /// So a line stays within the 65,535 bytes that a bundle takes of one.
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

    package var encoded: [UInt8] {
        var writer = JSONWriter(reserving: 512)
        writer.object { line in
            line.member("version", Self.version)
            line.member("time", Int64(clamping: time.milliseconds))
            line.members([AuditDetail("action", action), AuditDetail("outcome", outcome)])
            line.key("details")
            line.object { $0.members(details.prefix(Self.detailsMax)) }
            line.key("encrypted")
            line.object { parts in
                for part in sealed {
                    parts.key(part.kind.rawValue)
                    parts.string(Base64.encode(part.bytes))
                }
            }
        }
        return writer.finish()
    }

    /// Nil for what is no line of this version.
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
    /// Of several with one name, the first.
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
