import Encryption
package import Homeserver
package import Primitives

/// A destination of notifications.
package enum AlertChannel: String, Sendable, CaseIterable {
    case webhook, room, email

    /// Returns the channels that a version of the ledger and of the report contains.
    static func all(inVersion version: UInt8) -> [AlertChannel] {
        version == 1 ? [.webhook, .room] : allCases
    }
}

/// A stage in the life of an alert. An alert only moves forward, and every stage that it reaches
/// causes one notification.
package enum AlertStage: UInt8, Sendable, Comparable {
    case warning = 1
    case critical = 2
    case resolved = 3

    package static func < (left: AlertStage, right: AlertStage) -> Bool {
        left.rawValue < right.rawValue
    }
}

/// One occurrence of an alert, from the time at which it fires until it has resolved.
package struct AlertRecord: Hashable, Sendable {
    /// The identity of an occurrence, which is the same on all nodes.
    package struct ID: Hashable, Sendable, Comparable, CustomStringConvertible {
        package let key: AlertKey
        /// The time at which the condition began.
        package let startedAt: WallTime

        package static func < (left: ID, right: ID) -> Bool {
            (left.startedAt, left.key) < (right.startedAt, right.key)
        }

        /// A digest of 16 hexadecimal digits.
        package var description: String { hexadecimal(digest.prefix(8)) }

        var digest: [UInt8] {
            var writer = ByteWriter()
            key.encode(into: &writer)
            writer.varint(startedAt)
            return Cipher.sha256(writer.bytes)
        }
    }

    static let evidenceBytesMax = 1_024

    package let id: ID
    /// Whether the condition has been critical at any time.
    package internal(set) var isCritical: Bool
    package internal(set) var evidence: String
    /// The time at which the notifying node last confirmed or resolved the alert.
    var updatedAt: WallTime
    package internal(set) var resolvedAt: WallTime?
    /// The last stage that each channel has received or does not need.
    var delivered: [AlertChannel: AlertStage] = [:]

    package var key: AlertKey { id.key }
    /// Either `warning` or `critical`.
    package var severity: String { isCritical ? "critical" : "warning" }

    /// Creates a firing alert that no channel has received.
    package init(_ key: AlertKey, _ condition: AlertCondition, since start: WallTime) {
        id = ID(key: key, startedAt: start)
        isCritical = condition.isCritical
        evidence = condition.evidence
        updatedAt = start
    }

    /// Returns the stage that a channel must receive next. A channel that has missed the whole
    /// alert receives both its start and its end.
    func nextStage(for channel: AlertChannel) -> AlertStage? {
        let firing: AlertStage = isCritical ? .critical : .warning
        guard let last = delivered[channel] else { return firing }
        let current = resolvedAt == nil ? firing : .resolved
        return last < current ? current : nil
    }

    /// Adds another node's knowledge of the same occurrence. The order of merges does not matter.
    mutating func merge(_ other: AlertRecord) {
        if (updatedAt, evidence) < (other.updatedAt, other.evidence) {
            (updatedAt, evidence) = (other.updatedAt, other.evidence)
        }
        isCritical = isCritical || other.isCritical
        resolvedAt = [resolvedAt, other.resolvedAt].compactMap { $0 }.min()
        delivered.merge(other.delivered) { max($0, $1) }
    }

    func encode(into writer: inout ByteWriter) {
        key.encode(into: &writer)
        writer.varint(id.startedAt)
        writer.bool(isCritical)
        writer.string(evidence)
        writer.varint(updatedAt)
        writer.varint(resolvedAt ?? .zero)
        for channel in AlertChannel.allCases {
            writer.u8(delivered[channel]?.rawValue ?? 0)
        }
    }

    init(from reader: inout ByteReader, version: UInt8) throws(DecodeError) {
        let key = try AlertKey(from: &reader)
        id = ID(key: key, startedAt: try reader.wallTime())
        isCritical = try reader.bool()
        evidence = try reader.string()
        guard evidence.utf8.count <= Self.evidenceBytesMax,
            key.target.utf8.count <= AlertKey.targetBytesMax
        else { throw .invalid("a text of an alert is too long") }
        updatedAt = try reader.wallTime()
        let end = try reader.wallTime()
        resolvedAt = end == .zero ? nil : end
        for channel in AlertChannel.all(inVersion: version) {
            let raw = try reader.u8()
            delivered[channel] = AlertStage(rawValue: raw)
            guard raw == 0 || delivered[channel] != nil else { throw .unknownKind(UInt64(raw)) }
        }
        // An alert that ended before the email channel existed needs no email.
        if version == 1, resolvedAt != nil { delivered[.email] = .resolved }
    }
}

/// Returns the longest prefix of `text` that has at most `bytesMax` bytes, as a single line.
func shortened(_ text: String, bytesMax: Int) -> String {
    var result = String.UnicodeScalarView()
    var bytes = 0
    for scalar in text.unicodeScalars {
        bytes += UTF8.width(scalar)
        guard bytes <= bytesMax else { break }
        result.append(scalar.value < 0x20 ? " " : scalar)
    }
    return String(result)
}
