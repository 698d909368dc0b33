import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// A pending request to erase another user or a room. The subject and requester of a request ID
/// never change.
package struct ErasureRow: Row {
    /// The delay after which the requester may approve the request if there is no other approver:
    /// 24 hours.
    package static let waitMilliseconds: UInt64 = 24 * 3_600 * 1_000
    package static let lifetimeMilliseconds = 7 * waitMilliseconds

    /// A user ID or a room ID.
    package var subject: ByteString
    package var requester: UserID
    package var requestedAt: WallTime
    /// Whether the erasure is in progress, in which case it cannot be cancelled.
    package var isApproved = false

    package init(subject: ByteString, requester: UserID, requestedAt: WallTime) {
        self.subject = subject
        self.requester = requester
        self.requestedAt = requestedAt
    }

    package var action: AccessAction {
        subject.utf8.first == UInt8(ascii: "@") ? .eraseUsers : .eraseRooms
    }
    package var dueAt: WallTime { requestedAt.adding(milliseconds: Self.waitMilliseconds) }
    package var expiresAt: WallTime { requestedAt.adding(milliseconds: Self.lifetimeMilliseconds) }

    package func encode(into writer: inout ByteWriter) {
        writer.string(subject)
        writer.string(requester)
        writer.varint(requestedAt)
        writer.bool(isApproved)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        subject = try reader.string()
        requester = try reader.string()
        requestedAt = try reader.wallTime()
        isApproved = try reader.bool()
    }
}

extension StateKeys {
    func erasure(_ id: String) -> RowKey<ErasureRow> { RowKey(key(.erasure).last(id)) }
    var erasures: RowPrefix<ErasureRow> { RowPrefix(key(.erasure)) }
}

extension StateReader {
    /// Returns all erasure requests, possibly including expired ones.
    package func erasures() throws -> [(id: String, row: ErasureRow)] {
        try named(keys.erasures, as: ByteString.self).map { (id: $0.name.raw, row: $0.row) }
    }
}

/// A fact that records that an erasure request was created, approved or removed.
package struct ErasureSet: FactPayload {
    package static var kind: UInt8 { 141 }
    package static var retention: Retention { .compactable }
    package var id: String
    /// The new state of the request, or nil to delete it.
    package var row: ErasureRow?

    package init(id: String, row: ErasureRow?) {
        self.id = id
        self.row = row
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(id)
        writer.bool(row != nil)
        row?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.string()
        row = try reader.bool() ? try ErasureRow(from: &reader) : nil
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let row {
            rows.put(rows.keys.erasure(id), row)
        } else {
            rows.delete(rows.keys.erasure(id))
        }
    }
}
