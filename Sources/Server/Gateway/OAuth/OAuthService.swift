import Encryption
import HTTPService
import Identity
import MatrixModel

/// What OAuth's endpoints share. Nothing is kept here: what clients and browsers carry opens at every node.
struct OAuthService: Sendable {
    let clients: OAuthClients
    let codes: SealedNotes
    let logins: SealedNotes
    /// Who is logged in on our pages.
    let people: SealedNotes
    let links: SealedNotes
    /// What browsers take to providers and back.
    let trips: SealedNotes
    let foreigners: ForeignNames
    let written: WrittenSecrets
    let passkeys: Passkeys
    let identities: IdentityTokens

    init(key: SecretKey, incarnation: UInt64) {
        clients = OAuthClients(key: key)
        codes = SealedNotes(key: key, for: .authorizationCode)
        logins = SealedNotes(key: key, for: .loginForm)
        people = SealedNotes(key: key, for: .browserSession)
        // A restore ends them all: it may leave out the account by which an invitation was used up.
        links = SealedNotes(key: key, for: .oneTimeLink, number: incarnation)
        trips = SealedNotes(key: key, for: .oidcState)
        foreigners = ForeignNames(key: key)
        written = WrittenSecrets(key: key)
        passkeys = Passkeys(key: key)
        identities = IdentityTokens(key: key)
    }
}

/// Where clients are told to find things. All of it is below `/_matrix/client`, which every proxy passes on already.
struct OAuthAddresses: Sendable {
    /// As browsers name it: scheme, host and port.
    let origin: String
    let issuer: String

    /// - Parameter base: `server.public_base_url`.
    init(base: String) {
        let host = base.drop { $0 != ":" }.dropFirst(3).prefix { $0 != "/" }
        origin = "\(base.prefix { $0 != ":" })://\(host)".lowercased()
        issuer = base + "/_matrix/client/unstable/warbler/"
    }

    var isSecure: Bool { issuer.hasPrefix("https:") }
    subscript(_ endpoint: String) -> JSONValue { .string(issuer + endpoint) }
}

extension GatewaySettings {
    /// Nil where clients are not told of OAuth, as where the server does not know how it is reached.
    var oauth: OAuthAddresses? {
        isOAuthTold ? publicBaseURL.map { OAuthAddresses(base: $0) } : nil
    }
}

extension Endpoint.Work {
    /// An endpoint for clients that speak OAuth: it refuses in their words, and keeps its answers out of caches.
    static func oauth(_ answer: @escaping Endpoint.Respond) -> Self {
        .speak { call in
            do {
                return try await answer(call)
            } catch let refusal as OAuthRefusal {
                return HTTPResponse(refusal)
            }
        } refuse: { call, error in
            switch error.code {
            case .forbidden where error == .notFromHere: call.gateway.response(to: error)
            // What ended for good, and nothing else: clients delete their keys on it.
            case .unknownToken, .userDeactivated, .forbidden:
                HTTPResponse(OAuthRefusal(.invalidGrant, error.message))
            case .badJSON, .notJSON, .tooLarge, .missingParam, .invalidParam, .unrecognized:
                HTTPResponse(OAuthRefusal(.invalidRequest, error.message))
            default: .later(error)
            }
        }
    }
}

extension HTTPResponse {
    /// What OAuth's endpoints answer: it may hold a token.
    init(oauth answer: JSONValue, status: Int = 200) {
        self.init(status: status, json: answer.serialized())
        headers.append(HTTPHeader("Cache-Control", "no-store"))
        mayBePacked = false
    }

    /// In the words of RFC 6749 §5.2, and those that every refusal of this server has.
    init(_ refusal: OAuthRefusal) {
        self.init(
            oauth: [
                "errcode": "M_UNKNOWN", "error": .string(refusal.code.rawValue),
                "error_description": .string(refusal.message),
            ],
            status: 400
        )
    }
}
