package import Encryption
package import MatrixModel
import Primitives

/// The metadata of a dynamically registered OAuth client. Registration is open and the name is not
/// verified, so only the redirect URIs identify the client.
package struct OAuthClient: Sendable, Hashable {
    package static let nameBytesMax = 128
    package static let addressesMax = 16

    /// The client's name, or an empty string if it has none.
    package let name: String
    package let redirects: [RedirectAddress]
    /// Whether the client registered as an AI agent, which must not request a Matrix session.
    package let isAgent: Bool

    /// Parses and validates a registration request.
    ///
    /// Every client is public. RFC 7591 lets the server replace `token_endpoint_auth_method`.
    ///
    /// - Parameter allowsAgents: Whether a client is registered as an AI agent if `client_uri` and
    ///   `application_type` do not cover its redirect URIs. Matrix requires that, but MCP does not.
    /// - Parameter isWebClient: Returns whether a URI belongs to the configured web client, which
    ///   uses plain HTTP on the loopback interface during a trial.
    /// - SeeAlso: <https://spec.matrix.org/v1.19/client-server-api/#client-metadata>
    package init(
        registering metadata: JSONView,
        allowsAgents: Bool = false,
        isWebClient: (String) -> Bool = { _ in false }
    ) throws(OAuthError) {
        func invalidMetadata(_ message: String) -> OAuthError {
            OAuthError(.invalidClientMetadata, message)
        }
        let name: String?
        let (website, type): (String?, String?)
        let (addresses, grants, responses): ([String]?, [String]?, [String]?)
        do throws(MatrixError) {
            name = try metadata.text("client_name")
            website = try metadata.text("client_uri")
            type = try metadata.text("application_type")
            addresses = try metadata.texts("redirect_uris")
            grants = try metadata.texts("grant_types")
            responses = try metadata.texts("response_types")
        } catch {
            throw invalidMetadata(error.message)
        }
        guard ["web", "native"].contains(type ?? "web") else {
            throw invalidMetadata("application_type must be web or native")
        }
        guard grants?.contains("authorization_code") ?? true, responses?.contains("code") ?? true
        else {
            throw invalidMetadata(
                "grant_types must include authorization_code, and response_types must include code"
            )
        }
        guard let addresses, (1...Self.addressesMax).contains(addresses.count) else {
            throw invalidMetadata("redirect_uris must contain 1 to \(Self.addressesMax) URIs")
        }
        let redirects = addresses.compactMap { RedirectAddress($0) }
        let site = website.flatMap { NetworkURL($0) }.flatMap { $0.isSecure ? $0.host : nil }
        let isMatrixClient =
            isWebClient(website ?? "") && addresses.allSatisfy(isWebClient)
            || site.map { site in
                redirects.allSatisfy { $0.belongs(to: site, isNative: type == "native") }
            } == true
        guard isMatrixClient || allowsAgents || site != nil else {
            throw invalidMetadata("client_uri must be an HTTPS URL")
        }
        guard isMatrixClient || allowsAgents, redirects.count == addresses.count else {
            throw OAuthError(
                .invalidRedirectURI,
                "Each redirect URI must be an HTTPS URL on the domain of client_uri. A native client may also use a loopback address or a private-use URI scheme."
            )
        }
        // The name is displayed between quotation marks, so remove quotation marks, line breaks and
        // bidirectional control characters.
        let displayName = (name ?? "").filter { character in
            !"\"„".contains(character) && character.unicodeScalars.allSatisfy(Self.isPlain)
        }
        self.init(name: Self.truncated(displayName), redirects: redirects, isAgent: !isMatrixClient)
    }

    init(name: String, redirects: [RedirectAddress], isAgent: Bool) {
        self.name = name
        self.redirects = redirects
        self.isAgent = isAgent
    }

    private static func isPlain(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.properties.generalCategory {
        case .control, .format, .lineSeparator, .paragraphSeparator, .initialPunctuation,
            .finalPunctuation:
            false
        default: true
        }
    }

    private static func truncated(_ name: String) -> String {
        var (text, bytes) = ("", 0)
        for character in name {
            bytes += character.utf8.count
            guard bytes <= nameBytesMax else { break }
            text.append(character)
        }
        return text
    }

    /// Parses the redirect URI of a request. Throws if the URI is not registered for this client.
    package func redirect(_ text: String) throws(OAuthError) -> RedirectAddress {
        guard let address = RedirectAddress(text),
            redirects.contains(where: { address.isSame(as: $0) })
        else {
            throw OAuthError(
                .invalidRedirectURI,
                "The redirect URI is not registered for this client"
            )
        }
        return address
    }
}

/// A stateless registry of OAuth clients, in which a client ID is the client's metadata followed by
/// a MAC.
///
/// A client therefore has the same ID on every device, on every node and after every restore, and
/// registrations cannot fill the disk.
package struct OAuthClients: Sendable {
    private static let prefix = "wbc_"
    private static let macCount = 16

    private let key: SecretKey

    package init(key: SecretKey) {
        self.key = key.expanded(for: .oauthClientID)
    }

    package func id(of client: OAuthClient) -> String {
        var writer = ByteWriter(reserving: 256)
        writer.u8(client.isAgent ? 2 : 1)
        writer.string(client.name)
        writer.varint(client.redirects.count)
        for redirect in client.redirects { writer.string(redirect.text) }
        return Self.prefix + Base64.encode(writer.bytes + mac(writer.bytes), urlSafe: true)
    }

    /// Decodes a client ID. Returns nil if this server did not issue it.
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
        guard let kind = try? reader.u8(), (1...2).contains(kind), let name = try? reader.string(),
            let texts = try? reader.list(
                limit: OAuthClient.addressesMax,
                { reader throws(DecodeError) in try reader.string() }
            )
        else { return nil }
        return OAuthClient(
            name: name,
            redirects: texts.compactMap { RedirectAddress($0) },
            isAgent: kind == 2
        )
    }

    private func mac(_ content: [UInt8]) -> [UInt8] {
        Array(Cipher.hmacSHA256(key: key, content).prefix(Self.macCount))
    }
}
