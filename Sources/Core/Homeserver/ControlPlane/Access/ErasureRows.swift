import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// Somebody wants another person or a room erased. What and who never change under its ID.
package struct ErasureRow: Row {
    /// Where there is no second person: a day.
    package static let waitMilliseconds: UInt64 = 24 * 3_600 * 1_000
    package static let lifeMilliseconds = 7 * waitMilliseconds

    /// A user ID or a room ID.
    package var subject: ByteString
    package var asker: UserID
    package var askedAt: WallTime
    /// It is being done, and cannot be taken back.
    package var isApproved = false

    package init(subject: ByteString, asker: UserID, askedAt: WallTime) {
        self.subject = subject
        self.asker = asker
        self.askedAt = askedAt
    }

    package var action: AccessAction {
        subject.utf8.first == UInt8(ascii: "@") ? .eraseUsers : .eraseRooms
    }
    package var dueAt: WallTime { askedAt.adding(milliseconds: Self.waitMilliseconds) }
    package var expiresAt: WallTime { askedAt.adding(milliseconds: Self.lifeMilliseconds) }

    package func encode(into writer: inout ByteWriter) {
        writer.string(subject)
        writer.string(asker)
        writer.varint(askedAt)
        writer.bool(isApproved)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        subject = try reader.string()
        asker = try reader.string()
        askedAt = try reader.wallTime()
        isApproved = try reader.bool()
    }
}

extension StateKeys {
    func erasure(_ id: String) -> RowKey<ErasureRow> { RowKey(key(.erasure).last(id)) }
    var erasures: RowPrefix<ErasureRow> { RowPrefix(key(.erasure)) }
}

extension StateReader {
    /// Expired ones may be among them.
    package func erasures() throws -> [(id: String, row: ErasureRow)] {
        try named(keys.erasures, as: ByteString.self).map { (id: $0.name.raw, row: $0.row) }
    }
}

/// An erasure was asked for, was approved, or waits no more.
package struct ErasureSet: FactPayload {
    package static var kind: UInt8 { 141 }
    package static var retention: Retention { .passing }
    package var id: String
    /// Nil forgets it.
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

    package func fold(into rows: inout RowFolder, at place: FactPlace) throws {
        if let row {
            rows.put(rows.keys.erasure(id), row)
        } else {
            rows.delete(rows.keys.erasure(id))
        }
    }
}
