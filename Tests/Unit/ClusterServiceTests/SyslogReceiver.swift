import Foundation
import GatewayTestSupport
import HTTPService
import Programs
import Testing

/// A local TLS server that collects syslog messages.
struct SyslogReceiver {
    let port: Int
    let authorityFile: String
    fileprivate let chunks: AsyncStream<[UInt8]>

    static func run(_ body: (SyslogReceiver) async throws -> Void) async throws {
        try await withDirectory { directory in
            let tls = try issueCertificate(in: directory, days: 1)
            let (chunks, input) = AsyncStream.makeStream(of: [UInt8].self)
            let collect: @Sendable ([UInt8]) -> [UInt8] = { bytes in
                input.yield(bytes)
                return []
            }
            try await withTCPServer(tls: tls, respond: collect) { port in
                try await body(
                    SyslogReceiver(
                        port: port,
                        authorityFile: tls.certificateChainPath,
                        chunks: chunks
                    )
                )
            }
        }
    }

    /// Waits until `last` has arrived, and returns how often `text` has arrived.
    func count(of text: String, through last: String) async -> Int {
        var received = ""
        for await chunk in chunks {
            received += String(decoding: chunk, as: UTF8.self)
            if received.contains(last) { break }
        }
        return received.components(separatedBy: text).count - 1
    }
}

extension Trait where Self == ConditionTrait {
    /// The condition of tests that call `issueCertificate`.
    static var needsOpenSSL: Self {
        .enabled(
            if: FileManager.default.isExecutableFile(atPath: "/usr/bin/openssl"),
            "openssl is not installed"
        )
    }
}

/// Writes a self-signed certificate for 127.0.0.1 and its key, replacing earlier ones.
@discardableResult
func issueCertificate(in directory: String, days: Int) throws -> TLSSettings {
    let (chain, key) = (directory + "/chain.pem", directory + "/key.pem")
    let words = [
        "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
        "-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1", "-days", "\(days)",
        "-keyout", key, "-out", chain,
    ]
    let hasSucceeded = try Program(words).finish().hasSucceeded
    try #require(hasSucceeded)
    return TLSSettings(certificateChainPath: chain, privateKeyPath: key)
}
