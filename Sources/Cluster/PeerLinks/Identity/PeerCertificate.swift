import Encryption
import NIOCore
import NIOSSL

/// A self-signed certificate generated from a node identity key. TLS requires a certificate, but
/// peers read only its public key.
///
/// The replicated member list maps keys to nodes. A certificate authority would be a second source
/// of membership and a valuable target, and could renew nothing during an outage. The list is
/// checked after the TLS handshake, so that a rejected peer can receive the reason.
///
/// Any 32 random bytes are an Ed25519 key, and all fields have a fixed length. The key is therefore
/// stored like other keys, and the certificate needs no X.509 library.
package struct PeerCertificate {
    /// A validity period in X.509 time format.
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

    /// The DER prefix of an Ed25519 key in a SubjectPublicKeyInfo (RFC 8410).
    static let keyInfoPrefix: [UInt8] = [0x30, 0x2A] + algorithm + [0x03, 0x21, 0x00]
    /// The DER prefix of the 32-byte private key in PKCS #8.
    private static let secretPrefix: [UInt8] =
        [0x30, 0x2E, 0x02, 0x01, 0x00] + algorithm + [0x04, 0x22, 0x04, 0x20]
    /// AlgorithmIdentifier of Ed25519.
    private static let algorithm: [UInt8] = [0x30, 0x05, 0x06, 0x03, 0x2B, 0x65, 0x70]

    /// The DER encoding of the certificate.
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

    /// Encodes a UTCTime, which is used until 2049, or a GeneralizedTime, which has a four-digit
    /// year.
    private static func time(_ text: String) -> [UInt8] {
        item(text.utf8.count == 13 ? 0x17 : 0x18, Array(text.utf8))
    }

    /// Encodes a DER tag, length and value. The value must not exceed 65,535 bytes.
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

/// The mutual TLS 1.3 configuration of peer connections. TLS proves possession of a key, and the
/// peer handshake then checks which node the key belongs to.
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
            // This requires a certificate from the peer. `anyKey` replaces the validation of its
            // issuer.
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

    /// Accepts any certificate. TLS proves that the peer holds its private key, and the connection
    /// handlers check that key before they send or trust any message.
    private static func anyKey(
        _: [NIOSSLCertificate],
        _ verified: EventLoopPromise<NIOSSLVerificationResult>
    ) {
        verified.succeed(.certificateVerified)
    }
}
