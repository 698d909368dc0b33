import NIOCore
package import NIOSSL
import Synchronization

#if canImport(Glibc)
import Glibc
#elseif canImport(Musl)
import Musl
#else
import Darwin
#endif

/// The certificate files and minimum protocol version of a TLS listener.
package struct TLSSettings: Sendable {
    /// A PEM file with the server's certificate followed by the intermediate certificates.
    package var certificateChainPath: String
    /// A PEM file with the private key.
    package var privateKeyPath: String
    /// The minimum TLS version. TLS 1.2, if allowed, uses only ECDHE with AEAD ciphers.
    package var minimumVersion: TLSVersion = .tlsv13

    package init(certificateChainPath: String, privateKeyPath: String) {
        self.certificateChainPath = certificateChainPath
        self.privateKeyPath = privateKeyPath
    }
}

/// The validity period of a certificate, in seconds since 1970.
package struct CertificateDates: Sendable, Equatable {
    package let begin: Int
    package let end: Int
}

/// An error that describes why a certificate cannot be used.
package struct TLSError: Error, Sendable, CustomStringConvertible {
    package let description: String
}

/// The reloadable TLS certificate of a server. A new certificate is validated before it replaces
/// the current one, and existing connections are unaffected.
final class TLSCertificates: Sendable {
    private let settings: TLSSettings
    private let current: Mutex<(context: NIOSSLContext, dates: CertificateDates)>

    /// Loads the certificate. An expired one is accepted at startup because there is no previous
    /// certificate, and it still serves administrators and clients that trust it.
    init(_ settings: TLSSettings) throws {
        self.settings = settings
        current = Mutex(try Self.load(settings))
    }

    var context: NIOSSLContext { current.withLock { $0.context } }
    var dates: CertificateDates { current.withLock { $0.dates } }

    /// Reloads the files. If this fails, the current certificate stays in use.
    func reload() throws {
        let fresh = try Self.load(settings)
        let now = time(nil)
        guard fresh.dates.end > now else {
            throw TLSError(
                description: "the certificate \(settings.certificateChainPath) has expired"
            )
        }
        guard fresh.dates.begin <= now else {
            throw TLSError(
                description: "the certificate \(settings.certificateChainPath) is not valid yet"
            )
        }
        current.withLock { $0 = fresh }
    }

    private static func load(
        _ settings: TLSSettings
    ) throws -> (context: NIOSSLContext, dates: CertificateDates) {
        let chain = try NIOSSLCertificate.fromPEMFile(settings.certificateChainPath)
        guard let leaf = chain.first else {
            throw TLSError(description: "no certificate found in \(settings.certificateChainPath)")
        }
        let dates = CertificateDates(
            begin: Int(leaf.notValidBefore),
            end: Int(leaf.notValidAfter)
        )
        let key = try NIOSSLPrivateKey(file: settings.privateKeyPath, format: .pem)
        var configuration = TLSConfiguration.makeServerConfiguration(
            certificateChain: chain.map { .certificate($0) },
            privateKey: .privateKey(key)
        )
        configuration.minimumTLSVersion = settings.minimumVersion
        configuration.applicationProtocols = ["h2", "http/1.1"]
        configuration.cipherSuites = "ECDHE+AESGCM:ECDHE+CHACHA20"
        configuration.shutdownTimeout = .seconds(2)
        // This throws if the private key does not match the certificate.
        return (try NIOSSLContext(configuration: configuration), dates)
    }
}
