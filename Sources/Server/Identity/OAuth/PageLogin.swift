package import Encryption
package import MatrixModel
package import Primitives

/// A login that is under way on the login page. It travels in the page's forms, sealed, so any node goes on where
/// another one began.
package struct PageLogin: Sendable, Hashable {
    /// Milliseconds that somebody may take.
    package static let lifetime: UInt64 = 30 * 60 * 1_000

    /// What comes of it.
    package enum Purpose: Sendable, Hashable {
        /// A client gets in. It calls itself so.
        case client(name: String, AuthorizationRequest)
        /// A client from before OAuth does (`m.login.sso`).
        case olderClient(RedirectAddress)
        /// Somebody looks after their own account.
        case account(Account)
        /// A client that is logged in already may do what it asked for (interactive authentication).
        case confirmation(Confirmation)
        /// The `warbler` that shows this user code may give commands.
        case desk(code: String)
    }

    /// Where on the account's page somebody wanted to go.
    package enum Account: UInt8, Sendable, Hashable {
        case everything = 0
        case crossSigningReset = 1
    }

    package struct Confirmation: Sendable, Hashable {
        /// Whose client asked.
        package let userID: UserID
        /// The interactive session.
        package let name: [UInt8]
        /// The path of what is to happen.
        package let action: String
        package init(userID: UserID, name: [UInt8], action: String) {
            self.userID = userID
            self.name = name
            self.action = action
        }
    }

    /// Of the secret in the browser's cookie: nobody goes on in another browser.
    package let browser: Digest
    /// As `PageLanguage` has it.
    package let language: String
    package let purpose: Purpose
    /// Nil until the password was right.
    package var person: ProvenPerson? {
        didSet {
            // It was shown to somebody else.
            if person?.userID != oldValue?.userID { newSecret = [] }
        }
    }
    /// Of an authenticator app that is being set up on the way: it counts once it has shown a right code.
    package var newSecret: [UInt8] = []

    package init(in browser: Digest, language: String, for purpose: Purpose) {
        self.browser = browser
        self.language = language
        self.purpose = purpose
    }

    package func sealed(by notes: SealedNotes, now: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 512)
        writer.raw(browser.bytes)
        writer.string(language)
        purpose.encode(into: &writer)
        writer.bool(person != nil)
        person?.encode(into: &writer)
        writer.blob(newSecret)
        return notes.seal(
            writer.bytes,
            until: now.adding(milliseconds: Self.lifetime),
            nonce: nonce
        )
    }

    /// Nil for what these servers did not write, for what is over, and for another browser's.
    package static func open(
        _ text: String,
        in browser: Digest,
        by notes: SealedNotes,
        now: WallTime
    ) -> Self? {
        guard let note = notes.open(text.utf8, now: now), let login = try? Self(note),
            login.browser == browser
        else { return nil }
        return login
    }

    private init(_ note: SealedNotes.Note) throws {
        var reader = ByteReader(note.content)
        browser = Digest(try reader.raw(Digest.count))
        language = try reader.string()
        purpose = try Purpose(from: &reader)
        person = try reader.bool() ? try ProvenPerson(from: &reader) : nil
        newSecret = Array(try reader.blob())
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
        case .olderClient(let address):
            writer.u8(2)
            writer.string(address.text)
        case .account(let place):
            writer.u8(3)
            writer.u8(place.rawValue)
        case .confirmation(let confirmation):
            writer.u8(4)
            writer.string(confirmation.userID)
            writer.blob(confirmation.name)
            writer.string(confirmation.action)
        case .desk(let code):
            writer.u8(5)
            writer.string(code)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws {
        switch try reader.u8() {
        case 1:
            self = .client(name: try reader.string(), try AuthorizationRequest(from: &reader))
        case 2:
            guard let address = RedirectAddress(olderClient: try reader.string()) else {
                throw DecodeError.invalid("invalid redirect URI")
            }
            self = .olderClient(address)
        case 3: self = .account(PageLogin.Account(rawValue: try reader.u8()) ?? .everything)
        case 4:
            self = .confirmation(
                .init(
                    userID: try reader.string(),
                    name: Array(try reader.blob()),
                    action: try reader.string()
                )
            )
        case 5: self = .desk(code: try reader.string())
        case let other: throw DecodeError.unknownKind(UInt64(other))
        }
    }
}
