import Configuration
import Encryption
import Primitives

/// The organisation's name and logo, which all web pages show.
package struct Branding: Sendable {
    package let name: String
    package let logo: Logo
    /// The logo's URL, without scheme and host. It changes with the image, so browsers can cache
    /// the image indefinitely.
    package let logoPath: String
    /// The email address or URL at which users get help.
    package let supportContact: String?
    /// The URL of the landing page, without scheme and host. It ends with a slash.
    package let homePath: String
    /// The URL of the organisation's web client.
    package let chatURL: String?

    /// Whether `supportContact` is a URL.
    package var hasSupportPage: Bool { supportContact?.hasPrefix("https://") == true }

    init(_ configuration: Configuration) {
        let (server, branding) = (configuration.server, configuration.branding)
        // A reverse proxy may serve the pages below a path.
        let base = server.publicURL?.basePath ?? ""
        name = branding.name ?? server.name
        logo = branding.logo.map { Logo(bytes: $0.bytes, mediaType: $0.mediaType) } ?? .warbler
        logoPath = "\(base)/_matrix/client/unstable/warbler/logo?v=\(logo.version)"
        supportContact = branding.supportContact
        homePath = "\(base)/"
        chatURL = configuration.webClient.url
    }

    /// An image and its media type.
    package struct Logo: Sendable {
        package let bytes: [UInt8]
        package let mediaType: String
        fileprivate let version: String

        package init(bytes: [UInt8], mediaType: String) {
            self.bytes = bytes
            self.mediaType = mediaType
            version = Base64.encode(Array(Cipher.sha256(bytes).prefix(9)), urlSafe: true)
        }

        /// The default logo: a songbird whose body is a speech bubble.
        package static let warbler = Logo(
            bytes: Array(
                """
                <svg xmlns="http://www.w3.org/2000/svg" width="64" height="64" viewBox="0 0 64 64">\
                <path fill="#1f5fd0" d="M0 0h64v64H0z"/><path fill="#ffc53d" d="m47 20 10 4.5-10 4.5z"/>\
                <path fill="#fff" d="M8 50c9-6 15-15 19-26a11.5 11.5 0 0 1 22.5 3c0 14-9 22-22 22z"/>\
                <path fill="#b9d2fb" d="M19 44c5-4 8-8 11-13 4 0 7 2 7 5 0 5-7 8-18 8z"/>\
                <circle cx="41" cy="23.5" r="2" fill="#14233f"/></svg>
                """.utf8
            ),
            mediaType: "image/svg+xml"
        )
    }
}
