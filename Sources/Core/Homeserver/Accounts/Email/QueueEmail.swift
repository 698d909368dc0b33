import Encryption
import MatrixModel
package import Primitives
import Projections

/// A command that adds a message to the email queue, encrypted with the key of its user.
///
/// For an invitee, the command reserves the key that the account will have. An erasure of the
/// account therefore also destroys the invitation email.
package struct QueueEmail: CommandPayload {
    package static var kind: UInt8 { 183 }
    /// The maximum number of waiting messages of one kind for one user.
    package static let waitingMax = 20
    /// The maximum size of `plaintext`.
    package static let bytesMax = 128 << 10

    package var id: QueuedEmailID
    package var header: EmailHeader
    package var plaintext: [UInt8]

    package init(_ id: QueuedEmailID, _ header: EmailHeader, plaintext: [UInt8]) {
        (self.id, self.header, self.plaintext) = (id, header, plaintext)
    }

    package func encode(into writer: inout ByteWriter) {
        id.encode(into: &writer)
        header.encode(into: &writer)
        writer.blob(plaintext)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try QueuedEmailID(from: &reader)
        header = try EmailHeader(from: &reader)
        plaintext = Array(try reader.blob())
    }

    package var scopes: [ByteString] { [ByteString(id.userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard plaintext.count <= Self.bytesMax else {
            return .rejected(.tooLarge("An email must not be larger than \(Self.bytesMax) bytes"))
        }
        let waiting = try decider.rows.queuedEmails(of: id.userID).filter {
            $0.isWaiting && $0.header.kind == header.kind
        }
        guard waiting.count < Self.waitingMax else {
            let message = "Too many emails to this user are waiting. Try again later."
            return .rejected(MatrixError(.limitExceeded, message))
        }
        if let moved = decider.redirect(id.userID) { return moved }
        guard try decider.rows.account(id.userID) == nil else {
            return try decider.withKey(id.userID) { queue(in: &$0, $1, reservedKeyID: nil) }
        }
        guard let key = try decider.keyForNewAccount(id.userID) else { return .parked }
        return queue(in: &decider, key, reservedKeyID: key.id.raw)
    }

    private func queue(
        in decider: inout Decider,
        _ key: UserKey,
        reservedKeyID: UInt64?
    ) -> Decision {
        let ciphertext = decider.encrypt(plaintext, .queuedEmail(id), key)
        let fact = EmailQueued(id, header, ciphertext: ciphertext, reservedKeyID: reservedKeyID)
        return .append([.emailQueued(fact)], .done)
    }
}

/// A fact that stores a message, which is due at once.
package struct EmailQueued: FactPayload {
    package static var kind: UInt8 { 183 }
    package var restoreRule: RestoreRule { .undo }

    package var id: QueuedEmailID
    package var header: EmailHeader
    package var ciphertext: [UInt8]
    /// The ID of the user key, if the account does not exist yet.
    package var reservedKeyID: UInt64?

    package init(
        _ id: QueuedEmailID,
        _ header: EmailHeader,
        ciphertext: [UInt8],
        reservedKeyID: UInt64?
    ) {
        (self.id, self.header) = (id, header)
        (self.ciphertext, self.reservedKeyID) = (ciphertext, reservedKeyID)
    }

    package func encode(into writer: inout ByteWriter) {
        id.encode(into: &writer)
        header.encode(into: &writer)
        writer.blob(ciphertext)
        writer.varint(reservedKeyID ?? 0)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try QueuedEmailID(from: &reader)
        header = try EmailHeader(from: &reader)
        ciphertext = Array(try reader.blob())
        let keyID: UInt64 = try reader.varint()
        reservedKeyID = keyID == 0 ? nil : keyID
    }

    package var encryptedItems: [[UInt8]] { [ciphertext] }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let progress = EmailProgress(.waiting, attempts: 0, dueAt: header.queuedAt)
        rows.put(
            rows.keys.queuedEmail(id),
            QueuedEmailRow(header, progress, ciphertext: ciphertext)
        )
        guard let reservedKeyID else { return }
        rows.put(rows.keys.inviteeKey(id.userID), Counter(reservedKeyID))
        try rows.useKey(reservedKeyID)
    }
}
