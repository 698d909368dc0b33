import Credentials
import Encryption
import HTTPService
import IdentityProviders
import MatrixModel
import PeerLinks
import Primitives
import Sync

/// Checks the parsers of tokens, identifiers and other short strings that clients send.
///
/// A fuzzer cannot guess a checksum, so the input is used twice: as the text of a token, and as
/// the binary payload inside a valid envelope.
enum TokenTarget {
    private static let key = SecretKey([UInt8](repeating: 7, count: SecretKey.count))
    private static let refreshTokens = RefreshTokens(key: key)
    private static let tokenCodec = EncryptedTokenCodec(
        key: RotatingKey(fixed: key),
        for: .authorizationCode
    )
    private static let user = UserID(trusted: "@alice:example.org")
    private static let device = DeviceID(trusted: "DEVICE")

    static func check(_ input: [UInt8]) throws {
        let text = String(decoding: input, as: UTF8.self)
        try checkSyncTokens(text)
        try checkCredentials(text)
        try checkIdentifiers(text)
        try checkAddresses(text)

        let payload = Base64.encode(input, urlSafe: true)
        try requireEqual(Base64.decode(payload, urlSafe: true), input, "Base64 round trip")
        try checkSyncTokens("s" + withChecksum(input))
        try checkSyncTokens(slidingPosition(rooms: input))
        _ = try? JWS("\(payload).e30.").claims(signedBy: [])
        _ = try? passkeys.verifyRegistration(
            "\(clientData).\(payload)",
            by: holder,
            at: relyingParty,
            now: .zero
        )
    }

    // MARK: Sync

    private static func checkSyncTokens(_ text: String) throws {
        if let token = PageToken(text) {
            try requireEqual(PageToken(token.text), token, "Pagination token round trip")
            if case .stream(let stream) = token {
                for position in stream.positions {
                    try require(token.position(in: position.partition) != nil, "Position lookup")
                }
            }
        }
        if let token = InboxToken(text, timelineNumber: 1) {
            try requireEqual(
                InboxToken(token.text, timelineNumber: 1),
                token,
                "To-device round trip"
            )
        }
        if case .position(let position) = SlidingPosition.read(text, by: user, device) {
            let reread = SlidingPosition.read(position.text, by: user, device)
            try requireEqual(reread, .position(position), "Sliding sync position round trip")
            _ = position.rooms[RoomID(trusted: "!room:example.org")]
        }
    }

    private static func withChecksum(_ payload: [UInt8]) -> String {
        var writer = ByteWriter(reserving: payload.count + 4)
        writer.raw(payload)
        writer.u32(CRC32C.of(payload))
        return Base64.encode(writer.bytes, urlSafe: true)
    }

    private static let emptyPosition = SlidingPosition(
        stream: StreamToken(timelineNumber: 1, account: LogIndex(1), positions: []),
        rooms: .none,
        user: user,
        device: device
    )

    private static func slidingPosition(rooms: [UInt8]) -> String {
        var writer = ByteWriter(reserving: rooms.count + 5)
        writer.u8(SlidingPosition.version)
        writer.u32(emptyPosition.owner)
        writer.raw(rooms)
        return emptyPosition.stream.text + "." + withChecksum(writer.bytes)
    }

    // MARK: Credentials

    private static func checkCredentials(_ text: String) throws {
        for kind in [AccessToken.Kind.access, .login] {
            _ = AccessToken.partition(of: text, kind)
        }
        // No input in the corpus was created with `key`.
        for kind in [AccessToken.Kind.expiring, .refresh] {
            try require(refreshTokens.read(text, kind) == nil, "A forged token is rejected")
        }
        try require(
            tokenCodec.open(text.utf8, now: .zero) == nil,
            "A forged sealed note is rejected"
        )
        try require(
            (try? JWS(text).claims(signedBy: [])) == nil,
            "A JWT without a known key is rejected"
        )
        if let joinToken = EncodedJoinToken(text) {
            try requireEqual(
                EncodedJoinToken(joinToken.description),
                joinToken,
                "Join token round trip"
            )
        }
    }

    private static let passkeys = Passkeys(key: RotatingKey(fixed: key), permanentKey: key)
    private static let relyingParty = RelyingParty(base: "https://example.org")!
    private static let holder = PasskeyHolder(user, generation: 0, in: Digest(Cipher.sha256([])))

    /// Valid WebAuthn client data, which the server checks before it parses authenticator data.
    private static let clientData: String = {
        let nonce = [UInt8](repeating: 0, count: Cipher.nonceCount)
        let options = passkeys.creationOptions(
            for: holder,
            at: relyingParty,
            excluding: [],
            now: .zero,
            nonce: nonce
        )
        let data: JSONValue = [
            "type": "webauthn.create", "origin": "https://example.org",
            "challenge": options["challenge"]!,
        ]
        return Base64.encode(data.serialized(), urlSafe: true)
    }()

    // MARK: Identifiers and addresses

    private static func checkIdentifiers(_ text: String) throws {
        if let id = UserID(text) {
            try require(
                "@\(id.localpart):\(id.serverName)".sameBytes(as: text),
                "A user ID consists of its parts"
            )
            try require(ServerName(id.server.raw) != nil, "A user ID has a valid server name")
        }
        if let alias = RoomAlias(text) {
            try require(
                "#\(alias.localpart):\(alias.serverName)".sameBytes(as: text),
                "A room alias consists of its parts"
            )
        }
        _ = RoomID(text).map { ($0.opaque, $0.server, $0.createEventID) }
        _ = EventID(text)?.referenceHash
        _ = ServerName(text).map { ($0.hostname, $0.port) }
    }

    private static func checkAddresses(_ text: String) throws {
        if let address = IPAddress(text) {
            try requireEqual(IPAddress(address.description), address, "IP address round trip")
        }
        if let address = PeerAddress(text) {
            try requireEqual(PeerAddress(address.description), address, "Peer address round trip")
        }
        _ = RedirectAddress(text)?.formActionSource
    }
}
