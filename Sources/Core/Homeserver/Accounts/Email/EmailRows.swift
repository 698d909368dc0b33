package import Encryption
package import MatrixModel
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

extension EmailProgress {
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
