import Encryption
import NIOCore
import NIOSSL

/// The certificate that a node shows to others, made of its key alone: TLS asks for one, and nobody reads
/// more of it than the key (`Specs/Explanation/Decisions/0005-nodes-known-by-key.md`).
package struct PeerCertificate {
    /// The two ends of a certificate's time, as X.509 writes them.
    package struct Validity: Sendable {
        var notBefore = "700101000000Z"
        /// "No well-defined expiration date" (RFC 5280, 4.1.2.5).
        var notAfter = "99991231235959Z"

        package init() {}
        package init(notBefore: String, notAfter: String) {
            self.notBefore = notBefore
            self.notAfter = notAfter
        }
    }

    /// What stands before an Ed25519 key in a SubjectPublicKeyInfo (RFC 8410).
    static let keyInfoPrefix: [UInt8] = [0x30, 0x2A] + algorithm + [0x03, 0x21, 0x00]
    /// What stands before the 32 secret bytes in PKCS #8.
    private static let secretPrefix: [UInt8] =
        [0x30, 0x2E, 0x02, 0x01, 0x00] + algorithm + [0x04, 0x22, 0x04, 0x20]
    /// AlgorithmIdentifier of Ed25519.
    private static let algorithm: [UInt8] = [0x30, 0x05, 0x06, 0x03, 0x2B, 0x65, 0x70]

    /// DER.
    let bytes: [UInt8]

    init(of key: NodeKey, _ validity: Validity = Validity()) {
        let name = Self.name("Warbler node")
        let content = Self.item(
            0x30,
            Self.item(0xA0, Self.item(0x02, [2]))  // Version 3.
                + Self.item(0x02, [1])
                + Self.algorithm
                + name
                + Self.item(
                    0x30,
                    Self.time(validity.notBefore) + Self.time(validity.notAfter)
                )
                + name
                + Self.keyInfoPrefix + key.peerKey.bytes
        )
        let signature = Self.item(0x03, [0] + key.signature(of: content))
        bytes = Self.item(0x30, content + Self.algorithm + signature)
    }

    static func privateKey(_ key: NodeKey) throws -> NIOSSLPrivateKey {
        var bytes = secretPrefix
        bytes.reserveCapacity(secretPrefix.count + SecretKey.count)
        defer { Cipher.wipe(&bytes) }
        key.secret.withUnsafeBytes { bytes.append(contentsOf: $0) }
        return try NIOSSLPrivateKey(bytes: bytes, format: .der)
    }

    private static func name(_ text: String) -> [UInt8] {
        let commonName: [UInt8] = [0x06, 0x03, 0x55, 0x04, 0x03]
        return item(0x30, item(0x31, item(0x30, commonName + item(0x0C, Array(text.utf8)))))
    }

    /// With two digits for the year until 2049, with four from then on.
    private static func time(_ text: String) -> [UInt8] {
        item(text.utf8.count == 13 ? 0x17 : 0x18, Array(text.utf8))
    }

    /// Tag, length, content. Nothing here is longer than 65,535 bytes.
    private static func item(_ tag: UInt8, _ content: [UInt8]) -> [UInt8] {
        let count = content.count
        let length: [UInt8] =
            switch count {
            case ..<0x80: [UInt8(count)]
            case ..<0x100: [0x81, UInt8(count)]
            default: [0x82, UInt8(count >> 8), UInt8(count & 0xFF)]
            }
        return [tag] + length + content
    }
}

/// TLS 1.3 in which both ends prove that they have the key they show. Whose key it is, the greeting looks up.
package struct PeerTLS: Sendable {
    let dialing: NIOSSLContext
    let accepting: NIOSSLContext

    package init(_ key: NodeKey, _ validity: PeerCertificate.Validity) throws {
        let certificate = try NIOSSLCertificate(
            bytes: PeerCertificate(of: key, validity).bytes,
            format: .der
        )
        let secret = try PeerCertificate.privateKey(key)
        func context(_ configuration: TLSConfiguration) throws -> NIOSSLContext {
            var configuration = configuration
            configuration.certificateChain = [.certificate(certificate)]
            configuration.privateKey = .privateKey(secret)
            configuration.minimumTLSVersion = .tlsv13
            configuration.signingSignatureAlgorithms = [.ed25519]
            configuration.verifySignatureAlgorithms = [.ed25519]
            // Asks for a certificate; `anyKey` then takes the place of checking who issued it.
            configuration.certificateVerification = .noHostnameVerification
            configuration.trustRoots = .certificates([])
            configuration.shutdownTimeout = .milliseconds(250)
            return try NIOSSLContext(configuration: configuration)
        }
        dialing = try context(.makeClientConfiguration())
        accepting = try context(
            .makeServerConfiguration(
                certificateChain: [.certificate(certificate)],
                privateKey: .privateKey(secret)
            )
        )
    }

    func dialer() throws -> NIOSSLHandler {
        try NIOSSLClientHandler(
            context: dialing,
            serverHostname: nil,
            customVerificationCallback: Self.anyKey
        )
    }

    func acceptor() -> NIOSSLHandler {
        NIOSSLServerHandler(context: accepting, customVerificationCallback: Self.anyKey)
    }

    /// TLS has proved that the other end has the key of its certificate. Nothing is said or believed before
    /// the key was looked up.
    private static func anyKey(
        _: [NIOSSLCertificate],
        _ verified: EventLoopPromise<NIOSSLVerificationResult>
    ) {
        verified.succeed(.certificateVerified)
    }
}
