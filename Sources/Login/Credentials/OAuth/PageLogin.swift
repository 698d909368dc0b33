package import Encryption
package import MatrixModel
package import Primitives

/// The state of a login in progress on the login page. The page's forms carry it in encrypted form,
/// so any node can continue a login that another node started.
package struct PageLogin: Sendable, Hashable {
    /// The time that a user has to complete the login, in milliseconds.
    package static let lifetime: UInt64 = 30 * 60 * 1_000

    /// The action that follows a successful login.
    package enum Purpose: Sendable, Hashable {
        /// Authorises an OAuth client. The name is supplied by the client.
        case client(name: String, AuthorizationRequest)
        /// Logs in a client that does not support OAuth (`m.login.sso`).
        case legacyClient(RedirectAddress)
        /// Opens My account.
        case account(Account)
        /// Confirms a request from a client that is already logged in (user-interactive
        /// authentication).
        case confirmation(Confirmation)
        /// Authorises the `warbler` CLI that displays this user code.
        case cliLogin(code: String)
        /// Opens the admin console.
        case console
    }

    /// The section of My account that the user requested.
    package enum Account: Sendable, Hashable {
        case everything
        /// The replacement of a lost second factor, with the token of the link that permits it.
        case newSecondFactor(token: String)
        case crossSigningReset
        /// The page "Your account is ready".
        case welcome
        /// The approval page for a message that an agent has proposed.
        case proposal(id: String)
        /// The confirmation page for a new email address.
        case email(token: String)
    }

    /// The user-interactive authentication request that the user is asked to confirm.
    package struct Confirmation: Sendable, Hashable {
        /// The user whose client made the request.
        package let userID: UserID
        /// Identifies the user-interactive authentication session.
        package let name: [UInt8]
        /// The path of the request to confirm.
        package let action: String
        package init(userID: UserID, name: [UInt8], action: String) {
            self.userID = userID
            self.name = name
            self.action = action
        }
    }

    /// The hash of the secret in the browser's cookie. It prevents the login from being continued
    /// in another browser.
    package let browser: Digest
    /// The page language, in the format of `PageLanguage`.
    package let language: String
    package let purpose: Purpose
    /// The authenticated user, or nil until the password has been verified.
    package var user: AuthenticatedUser? {
        didSet {
            // The TOTP secret was displayed to a different user.
            if user?.userID != oldValue?.userID { newSecret = [] }
            if user?.authenticatedAt != oldValue?.authenticatedAt { ticket = nil }
        }
    }
    /// The TOTP secret of an authenticator app that is being enrolled during the login. It takes
    /// effect after the user enters a correct code.
    package var newSecret: [UInt8] = []
    /// The ticket that all forms share after the user has authenticated. Finishing or cancelling
    /// the login spends the ticket, so that none of these forms can be replayed.
    package var ticket: Ticket?

    /// A random single-use identifier with an expiry time.
    package struct Ticket: Sendable, Hashable {
        package static let idCount = 16
        package let id: [UInt8]
        package let expiresAt: WallTime
        package init(id: [UInt8], expiresAt: WallTime) {
            self.id = id
            self.expiresAt = expiresAt
        }
    }

    package init(in browser: Digest, language: String, for purpose: Purpose) {
        self.browser = browser
        self.language = language
        self.purpose = purpose
    }

    package func sealed(by codec: EncryptedTokenCodec, now: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 512)
        writer.raw(browser.bytes)
        writer.string(language)
        purpose.encode(into: &writer)
        writer.bool(user != nil)
        user?.encode(into: &writer)
        writer.blob(newSecret)
        writer.bool(ticket != nil)
        if let ticket {
            writer.blob(ticket.id)
            writer.varint(ticket.expiresAt)
        }
        return codec.seal(
            writer.bytes,
            until: now.adding(milliseconds: Self.lifetime),
            nonce: nonce
        )
    }

    /// Decrypts a login. Returns nil if this server did not issue it, if it has expired or if it
    /// belongs to another browser.
    package static func open(
        _ text: String,
        in browser: Digest,
        by codec: EncryptedTokenCodec,
        now: WallTime
    ) -> Self? {
        guard let payload = codec.open(text.utf8, now: now), let login = try? Self(payload),
            login.browser == browser
        else { return nil }
        return login
    }

    private init(_ payload: EncryptedTokenCodec.Payload) throws {
        var reader = ByteReader(payload.content)
        browser = Digest(try reader.raw(Digest.count))
        language = try reader.string()
        purpose = try Purpose(from: &reader)
        user = try reader.bool() ? try AuthenticatedUser(from: &reader) : nil
        newSecret = Array(try reader.blob())
        if try reader.bool() {
            ticket = Ticket(id: Array(try reader.blob()), expiresAt: try reader.wallTime())
        }
        try reader.expectEnd()
    }
}

extension PageLogin.Purpose {
    fileprivate func encode(into writer: inout ByteWriter) {
        switch self {
        case .client(let name, let request):
            writer.u8(1)
            writer.string(name)
            request.encode(into: &writer)
        case .legacyClient(let address):
            writer.u8(2)
            writer.string(address.text)
        case .account(.newSecondFactor(let token)):
            writer.u8(32)
            writer.string(token)
        case .account(.email(let token)):
            writer.u8(24)
            writer.string(token)
        case .account(.proposal(let id)):
            writer.u8(16)
            writer.string(id)
        case .account(let section):
            writer.u8(3)
            writer.u8(section == .crossSigningReset ? 1 : section == .welcome ? 2 : 0)
        case .confirmation(let confirmation):
            writer.u8(4)
            writer.string(confirmation.userID)
            writer.blob(confirmation.name)
            writer.string(confirmation.action)
        case .cliLogin(let code):
            writer.u8(5)
            writer.string(code)
        case .console: writer.u8(6)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws {
        switch try reader.u8() {
        case 1:
            self = .client(name: try reader.string(), try AuthorizationRequest(from: &reader))
        case 2:
            guard let address = RedirectAddress(try reader.string()) else {
                throw DecodeError.invalid("invalid redirect URI")
            }
            self = .legacyClient(address)
        case 3:
            let section = try reader.u8()
            self = .account(
                section == 1 ? .crossSigningReset : section == 2 ? .welcome : .everything
            )
        case 16: self = .account(.proposal(id: try reader.string()))
        case 24: self = .account(.email(token: try reader.string()))
        case 4:
            self = .confirmation(
                .init(
                    userID: try reader.string(),
                    name: Array(try reader.blob()),
                    action: try reader.string()
                )
            )
        case 5: self = .cliLogin(code: try reader.string())
        case 32: self = .account(.newSecondFactor(token: try reader.string()))
        case 6: self = .console
        case let other: throw DecodeError.unknownKind(UInt64(other))
        }
    }
}
