package import Encryption
package import MatrixModel
package import Primitives

/// Whom and what an interactive session is for.
package struct InteractiveRequest: Sendable, Hashable {
    /// Nil if the request is unauthenticated.
    package let userID: UserID?
    /// Method and path.
    package let action: String
    package init(by userID: UserID?, _ action: String) {
        self.userID = userID
        self.action = action
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(userID?.raw ?? "")
        writer.string(action)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let text: String = try reader.string()
        userID = text.isEmpty ? nil : UserID(trusted: text)
        action = try reader.string()
    }
}

/// Sessions of user-interactive authentication without a table. A session's ID is sealed, and says itself how
/// long it holds, for which request, and what the server asked it to remember: so it holds at every node.
/// Every flow here has one stage, so there is no progress to keep.
package struct InteractiveSessions: Sendable {
    /// Milliseconds a session lives.
    package static let lifetime: UInt64 = 30 * 60 * 1_000

    package enum Finding: Sendable, Equatable {
        case holds(remembered: [UInt8])
        /// It was begun for another request, or by somebody else.
        case isOfAnother
        /// It is none of ours, or over.
        case isUnknown
    }

    private let notes: SealedNotes
    private let secrets: SecretKey

    package init(key: SecretKey) {
        notes = SealedNotes(key: key, for: .interactiveAuthSession)
        secrets = key.expanded(for: .interactiveAuthSecret)
    }

    /// - Parameters:
    ///   - request: method, path and person.
    ///   - nonce: 12 fresh random bytes.
    package func begin(
        _ request: InteractiveRequest,
        remembering memory: [UInt8],
        now: WallTime,
        nonce: [UInt8]
    ) -> String {
        var writer = ByteWriter(reserving: 128 + memory.count)
        request.encode(into: &writer)
        writer.raw(memory)
        return notes.seal(
            writer.bytes,
            until: now.adding(milliseconds: Self.lifetime),
            nonce: nonce
        )
    }

    package func find(_ text: String, _ request: InteractiveRequest, now: WallTime) -> Finding {
        guard let (known, memory) = read(text, now: now) else { return .isUnknown }
        return known == request ? .holds(remembered: memory) : .isOfAnother
    }

    /// What a session is for, on the page where its user confirms it.
    package func request(of text: String, now: WallTime) -> InteractiveRequest? {
        read(text, now: now)?.request
    }

    private func read(
        _ text: String,
        now: WallTime
    ) -> (request: InteractiveRequest, memory: [UInt8])? {
        guard let note = notes.open(text.utf8, now: now) else { return nil }
        var reader = ByteReader(note.content)
        guard let request = try? InteractiveRequest(from: &reader) else { return nil }
        return (request, Array(reader.rest()))
    }

    /// 32 secret bytes that are the same whenever they are asked for: what a request needs that is random, and
    /// the same where it is repeated, without being kept.
    package func secret(_ name: String, of session: String) -> [UInt8] {
        var writer = ByteWriter(reserving: 256)
        writer.string(name)
        writer.string(session)
        return Cipher.hmacSHA256(key: secrets, writer.bytes)
    }
}
