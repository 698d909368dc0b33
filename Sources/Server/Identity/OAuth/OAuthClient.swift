package import Encryption
package import MatrixModel
import Primitives

/// What a client said of itself when it registered. Anybody may register anything, under any name: what counts is
/// where the answer goes.
package struct OAuthClient: Sendable, Hashable {
    package static let nameBytesMax = 128
    package static let addressesMax = 16

    /// Empty where it has none.
    package let name: String
    package let redirects: [RedirectAddress]

    /// Reads what a client wants to be registered as
    /// (<https://spec.matrix.org/v1.19/client-server-api/#client-metadata>).
    package init(registering wish: JSONView) throws(OAuthRefusal) {
        func refused(_ message: String) -> OAuthRefusal {
            OAuthRefusal(.invalidClientMetadata, message)
        }
        let name: String?
        let (website, type, method): (String?, String?, String?)
        let (addresses, grants, responses): ([String]?, [String]?, [String]?)
        do throws(MatrixError) {
            name = try wish.text("client_name")
            website = try wish.text("client_uri")
            type = try wish.text("application_type")
            method = try wish.text("token_endpoint_auth_method")
            addresses = try wish.texts("redirect_uris")
            grants = try wish.texts("grant_types")
            responses = try wish.texts("response_types")
        } catch {
            throw refused(error.message)
        }
        guard let website = website.flatMap({ RedirectAddress($0) }), case .site = website.target
        else { throw refused("client_uri must be an HTTPS URL") }
        guard ["web", "native"].contains(type ?? "web") else {
            throw refused("application_type must be web or native")
        }
        guard method ?? "none" == "none" else {
            throw refused(
                "token_endpoint_auth_method must be none because this server supports only public clients"
            )
        }
        guard grants?.contains("authorization_code") ?? true, responses?.contains("code") ?? true
        else {
            throw refused(
                "grant_types must include authorization_code, and response_types must include code"
            )
        }
        guard let addresses, (1...Self.addressesMax).contains(addresses.count) else {
            throw refused("redirect_uris must contain 1 to \(Self.addressesMax) URIs")
        }
        var redirects: [RedirectAddress] = []
        for address in addresses {
            guard let redirect = RedirectAddress(address),
                redirect.belongs(to: website.host, isNative: type == "native")
            else {
                throw OAuthRefusal(
                    .invalidRedirectURI,
                    "Each redirect URI must be an HTTPS URL on the domain of client_uri. A native client may also use a loopback address or a private-use URI scheme."
                )
            }
            redirects.append(redirect)
        }
        // Shown to people between quotation marks: a line, and nothing that ends them or turns the line round.
        let shown = (name ?? "").filter { character in
            !"\"„".contains(character) && character.unicodeScalars.allSatisfy(Self.isPlain)
        }
        self.init(name: Self.cut(shown), redirects: redirects)
    }

    init(name: String, redirects: [RedirectAddress]) {
        self.name = name
        self.redirects = redirects
    }

    private static func isPlain(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.properties.generalCategory {
        case .control, .format, .lineSeparator, .paragraphSeparator, .initialPunctuation,
            .finalPunctuation:
            false
        default: true
        }
    }

    private static func cut(_ name: String) -> String {
        var (text, bytes) = ("", 0)
        for character in name {
            bytes += character.utf8.count
            guard bytes <= nameBytesMax else { break }
            text.append(character)
        }
        return text
    }

    /// The address that a request names, if it is registered.
    package func redirect(_ text: String) throws(OAuthRefusal) -> RedirectAddress {
        guard let address = RedirectAddress(text),
            redirects.contains(where: { address.isSame(as: $0) })
        else {
            throw OAuthRefusal(
                .invalidRedirectURI,
                "The redirect URI is not registered for this client"
            )
        }
        return address
    }
}

/// Registrations that nobody keeps: a client's ID is what it said of itself, under a MAC. So the same client has the
/// same ID on all its devices, at every node and after every restore, and nobody can fill a disk with them.
package struct OAuthClients: Sendable {
    private static let prefix = "wbc_"
    private static let macCount = 16

    private let key: SecretKey

    package init(key: SecretKey) {
        self.key = key.expanded(for: .oauthClientID)
    }

    package func id(of client: OAuthClient) -> String {
        var writer = ByteWriter(reserving: 256)
        writer.u8(1)
        writer.string(client.name)
        writer.varint(client.redirects.count)
        for redirect in client.redirects { writer.string(redirect.text) }
        return Self.prefix + Base64.encode(writer.bytes + mac(writer.bytes), urlSafe: true)
    }

    /// Nil for an ID that these servers did not give out.
    package func client(_ id: String) -> OAuthClient? {
        guard id.hasPrefix(Self.prefix),
            let bytes = Base64.decode(id.utf8.dropFirst(Self.prefix.utf8.count), urlSafe: true),
            bytes.count > Self.macCount
        else { return nil }
        let content = Array(bytes.dropLast(Self.macCount))
        guard Cipher.constantTimeEquals(mac(content), Array(bytes.suffix(Self.macCount))) else {
            return nil
        }
        var reader = ByteReader(content)
        guard (try? reader.u8()) == 1, let name = try? reader.string(),
            let texts = try? reader.list(
                limit: OAuthClient.addressesMax,
                { reader throws(DecodeError) in try reader.string() }
            )
        else { return nil }
        return OAuthClient(name: name, redirects: texts.compactMap { RedirectAddress($0) })
    }

    private func mac(_ content: [UInt8]) -> [UInt8] {
        Array(Cipher.hmacSHA256(key: key, content).prefix(Self.macCount))
    }
}
