package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// The purpose of an email, in the order of priority. The raw values are stored.
package enum EmailKind: UInt8, Sendable, CaseIterable {
    case passwordReset = 1
    case verification = 2
    case securityNotice = 3
    case invitation = 4
    case digest = 5

    /// Whether a user has requested the message in a form and is waiting for it.
    package var isRequested: Bool { self == .passwordReset || self == .verification }
}

/// The identity of a queued email.
package struct QueuedEmailID: Sendable, Hashable {
    /// The user whom the message is about. The account need not exist.
    package let userID: UserID
    /// A random number.
    package let number: UInt64

    package init(userID: UserID, number: UInt64) { (self.userID, self.number) = (userID, number) }

    func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(number)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        number = try reader.varint()
    }
}

/// The properties of a queued email that never change.
package struct EmailHeader: Sendable, Hashable {
    package let kind: EmailKind
    /// The cluster's timeline. A restored cluster discards the messages of earlier timelines.
    package let timelineNumber: UInt64
    package let queuedAt: WallTime
    package let expiresAt: WallTime

    package init(_ kind: EmailKind, timelineNumber: UInt64, queuedAt: WallTime, expiresAt: WallTime)
    {
        (self.kind, self.timelineNumber) = (kind, timelineNumber)
        (self.queuedAt, self.expiresAt) = (queuedAt, expiresAt)
    }

    func encode(into writer: inout ByteWriter) {
        writer.u8(kind.rawValue)
        writer.varint(timelineNumber)
        writer.varint(queuedAt)
        writer.varint(expiresAt)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let number = try reader.u8()
        guard let kind = EmailKind(rawValue: number) else { throw .unknownKind(UInt64(number)) }
        self.kind = kind
        timelineNumber = try reader.varint()
        queuedAt = try reader.wallTime()
        expiresAt = try reader.wallTime()
    }
}

/// The progress of the delivery of an email.
package struct EmailProgress: Sendable, Hashable {
    /// The state of a message. The raw values are stored.
    package enum State: UInt8, Sendable {
        case waiting = 0
        case refused = 1
        case expired = 2
        /// The row is deleted, together with the user's failures of the same kind.
        case sent = 3
        /// The row is deleted.
        case discarded = 4
    }

    package var state: State
    package var attempts: UInt64
    /// The time of the next attempt or, after a failure, of the row's deletion.
    package var dueAt: WallTime
    /// The SMTP reply code of the last attempt, if there was one.
    package var replyCode: UInt64?

    package init(_ state: State, attempts: UInt64, dueAt: WallTime, replyCode: UInt64? = nil) {
        (self.state, self.attempts) = (state, attempts)
        (self.dueAt, self.replyCode) = (dueAt, replyCode)
    }

    func encode(into writer: inout ByteWriter) {
        writer.u8(state.rawValue)
        writer.varint(attempts)
        writer.varint(dueAt)
        writer.varint(replyCode ?? 0)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let number = try reader.u8()
        guard let state = State(rawValue: number) else { throw .unknownKind(UInt64(number)) }
        self.state = state
        attempts = try reader.varint()
        dueAt = try reader.wallTime()
        let code: UInt64 = try reader.varint()
        replyCode = code == 0 ? nil : code
    }
}

/// A waiting or failed email, stored in the partition of its user.
package struct QueuedEmailRow: Row {
    package var header: EmailHeader
    package var progress: EmailProgress
    /// The address and the content, encrypted with the user key. Empty after a failure.
    package var ciphertext: [UInt8]

    package init(_ header: EmailHeader, _ progress: EmailProgress, ciphertext: [UInt8]) {
        (self.header, self.progress, self.ciphertext) = (header, progress, ciphertext)
    }

    package func encode(into writer: inout ByteWriter) {
        header.encode(into: &writer)
        progress.encode(into: &writer)
        writer.blob(ciphertext)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        header = try EmailHeader(from: &reader)
        progress = try EmailProgress(from: &reader)
        ciphertext = Array(try reader.blob())
    }
}

/// An entry of the email queue, without its content.
package struct QueuedEmail: Sendable, Hashable {
    package let id: QueuedEmailID
    package let header: EmailHeader
    package var progress: EmailProgress

    package init(_ id: QueuedEmailID, _ header: EmailHeader, _ progress: EmailProgress) {
        (self.id, self.header, self.progress) = (id, header, progress)
    }

    /// Whether the message has not failed.
    package var isWaiting: Bool { progress.state == .waiting }
}

extension ItemBinding {
    /// Returns the binding of a queued email.
    package static func queuedEmail(_ id: QueuedEmailID) -> ItemBinding {
        ItemBinding(user: id.userID.raw, kind: .other, name: "queued email \(id.number)")
    }
}

extension StateKeys {
    /// Returns the key of a queued email.
    package func queuedEmail(_ id: QueuedEmailID) -> RowKey<QueuedEmailRow> {
        RowKey(key(.queuedEmail).text(id.userID).u64(id.number))
    }

    /// Returns the key of the row with the ID of the user key that an invitee's account will have.
    func inviteeKey(_ user: UserID) -> RowKey<Counter> { RowKey(key(.inviteeKey).last(user)) }
}

extension StateReader {
    /// Returns the waiting and failed emails of one user, or of the whole partition.
    package func queuedEmails(of user: UserID? = nil) throws -> [QueuedEmail] {
        let prefix = user.map { keys.key(.queuedEmail).text($0) } ?? keys.key(.queuedEmail)
        var found: [QueuedEmail] = []
        try rows(RowPrefix<QueuedEmailRow>(prefix)) { key, row in
            if let owner = user ?? key.text(as: UserID.self), let number = key.u64() {
                let id = QueuedEmailID(userID: owner, number: number)
                found.append(QueuedEmail(id, row.header, row.progress))
            }
            return true
        }
        return found
    }
}
