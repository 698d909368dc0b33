package import AdminProtocol
package import AuditLog
import MatrixModel
import Platform
import Primitives

/// An audit entry whose details have been decrypted as far as the available keys allow.
package struct DecryptedAuditEntry: Sendable {
    /// The entry's number, starting at 1.
    package let number: UInt64
    package let entry: AuditEntry
    private let details: [AuditDetail]

    /// Decodes and decrypts an entry.
    ///
    /// - Parameter entryKeys: Returns the keys for the entry's encrypted parts, or nil if they are
    ///   not available.
    package init(
        _ leaf: [UInt8],
        at index: UInt64,
        entryKeys: (AuditEntry) throws -> [UInt8]?
    ) rethrows {
        number = index + 1
        entry =
            AuditEntry(leaf) ?? AuditEntry(time: .zero, action: "unreadable", outcome: "unknown")
        details = entry.decryptedDetails(with: try entryKeys(entry))
    }

    package subscript(name: String) -> String? { details.first { $0.name == name }?.value }

    package var response: AuditEntryResponse {
        AuditEntryResponse(
            number: Int64(number),
            time: utc(entry.time),
            action: entry.action,
            outcome: entry.outcome,
            details: .object(details.map { .init($0.name, .string($0.value)) })
        )
    }
}

/// A query that selects audit entries from a node or an export.
package struct AuditQuery: Sendable {
    package static let countMax: Int64 = 10_000
    /// The maximum number of entries that one query scans. The result states where to continue.
    private static let scannedMax: UInt64 = 200_000

    private let count: Int
    private let before: UInt64?
    private let action: String?
    private let user: String?
    private let times: Range<WallTime>

    package init(_ request: AuditListRequest) throws(AdminFailure) {
        func parseTime(_ name: String, _ text: String?) throws(AdminFailure) -> WallTime? {
            guard let text else { return nil }
            guard let found = parseUTC(text, allowsDate: true) else {
                throw .badArgument(
                    """
                    Invalid --\(name). Use a UTC date or time, such as 2026-12-24 or '2026-12-24 \
                    17:30'.
                    """
                )
            }
            return found
        }
        let wanted = request.count ?? 50
        guard (1...Self.countMax).contains(wanted) else {
            throw .badArgument(
                """
                --count must be between 1 and \(Self.countMax). Use --before to see older \
                entries.
                """
            )
        }
        count = Int(wanted)
        before = request.before.map { UInt64(max($0, 1)) }
        action = request.action
        user = request.user
        let since = try parseTime("since", request.since) ?? .zero
        times = since..<max(since, try parseTime("until", request.until) ?? .distantFuture)
    }

    /// Returns the newest matching entries, oldest first.
    ///
    /// - Parameter read: Returns the entries of a range within one tile.
    package func run(
        in indexes: Range<UInt64>,
        read: (Range<UInt64>) throws -> [DecryptedAuditEntry]
    ) rethrows -> AuditListResponse {
        let (first, size) = (indexes.lowerBound, indexes.upperBound)
        let top = before.map { min($0 - 1, size) } ?? size
        var end = top
        var found: [DecryptedAuditEntry] = []
        while end > first, found.count < count, top - end < Self.scannedMax {
            let range = Tiles.range(around: end - 1, in: end)
            found += try read(range).reversed().filter(matches).prefix(count - found.count)
            end = found.count == count ? found[count - 1].number - 1 : range.lowerBound
        }
        return AuditListResponse(
            entries: found.reversed().map(\.response),
            nextBefore: end > first ? Int64(end + 1) : nil
        )
    }

    private func matches(_ decrypted: DecryptedAuditEntry) -> Bool {
        guard times.contains(decrypted.entry.time) else { return false }
        if let action, !(decrypted.entry.action + ".").hasPrefix(action + ".") { return false }
        guard let user else { return true }
        return ["actor", "approver", "subject"].compactMap { decrypted[$0] }.contains {
            $0 == user || $0 == "unix:\(user)" || $0.hasPrefix("@\(user):")
        }
    }

    /// Returns the entry with the given number, where the first entry is 1.
    package static func entry(
        _ number: Int64,
        in indexes: Range<UInt64>,
        read: (Range<UInt64>) throws -> [DecryptedAuditEntry]
    ) throws -> AuditEntryResponse {
        guard number > 0, indexes.contains(UInt64(number - 1)),
            let entry = try read(UInt64(number - 1)..<UInt64(number)).first
        else {
            throw AdminFailure.badArgument(
                "Audit entry \(number) does not exist or has expired. The entries are numbered "
                    + "\(indexes.lowerBound + 1) to \(indexes.upperBound)."
            )
        }
        return entry.response
    }
}
