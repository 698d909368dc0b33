import Encryption
package import MatrixModel
package import Primitives

/// The user and action to which a user-interactive authentication session is bound.
package struct InteractiveRequest: Sendable, Hashable {
    /// Nil if the request is unauthenticated.
    package let userID: UserID?
    /// The HTTP method and path.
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

/// A stateless implementation of user-interactive authentication sessions.
///
/// A session ID is an encrypted token that contains the expiry time, the request and any data that
/// the server saved, so it is valid on every node. Every flow has a single stage, so there is no
/// progress to store.
package struct InteractiveSessions: Sendable {
    /// The lifetime of a session, in milliseconds.
    package static let lifetime: UInt64 = 30 * 60 * 1_000

    /// The result of looking up a session ID for a request.
    package enum LookupResult: Sendable, Equatable {
        case valid(remembered: [UInt8])
        /// The session was started for another request or by another user.
        case mismatched
        /// The session ID is invalid or has expired.
        case unknown
    }

    private let codec: EncryptedTokenCodec
    private let secrets: RotatingKey

    package init(key: RotatingKey) {
        codec = EncryptedTokenCodec(key: key, for: .interactiveAuthSession)
        secrets = key.expanded(for: .interactiveAuthSecret)
    }

    /// Starts a session and returns its ID.
    ///
    /// - Parameter request: The method, path and user to which the session is bound.
    /// - Parameter nonce: 12 fresh random bytes.
    package func begin(
        _ request: InteractiveRequest,
        remembering savedData: [UInt8],
        now: WallTime,
        nonce: [UInt8]
    ) -> String {
        var writer = ByteWriter(reserving: 128 + savedData.count)
        request.encode(into: &writer)
        writer.raw(savedData)
        return codec.seal(
            writer.bytes,
            until: now.adding(milliseconds: Self.lifetime),
            nonce: nonce
        )
    }

    package func find(_ text: String, _ request: InteractiveRequest, now: WallTime) -> LookupResult
    {
        guard let (known, savedData) = read(text, now: now) else { return .unknown }
        return known == request ? .valid(remembered: savedData) : .mismatched
    }

    /// Returns the request of a session, for the page on which the user confirms it.
    package func request(of text: String, now: WallTime) -> InteractiveRequest? {
        read(text, now: now)?.request
    }

    private func read(
        _ text: String,
        now: WallTime
    ) -> (request: InteractiveRequest, memory: [UInt8])? {
        guard let payload = codec.open(text.utf8, now: now) else { return nil }
        var reader = ByteReader(payload.content)
        guard let request = try? InteractiveRequest(from: &reader) else { return nil }
        return (request, Array(reader.rest()))
    }

    /// Derives 32 secret bytes from `name` and a session ID. A request uses them for random values
    /// that must be the same on a retry, without storing those values.
    package func secret(_ name: String, of session: String) -> [UInt8] {
        var writer = ByteWriter(reserving: 256)
        writer.string(name)
        writer.string(session)
        return Cipher.hmacSHA256(key: secrets.oldest.key, writer.bytes)
    }
}
