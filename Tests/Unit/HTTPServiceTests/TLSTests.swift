import NIOHTTP2
import Testing

import HTTPService

/// Tests of certificate loading and reloading, TLS versions and handshakes.
@Suite(
    "TLS certificates and handshakes",
    .serialized,
    .timeLimit(.minutes(5)),
    .enabled(if: Certificate.hasOpenSSL, Certificate.missingOpenSSL)
)
struct TLSTests {
    /// Returns the subject of the certificate that the server presents to a new connection.
    private func presentedSubject(_ test: TestServer, _ certificate: Certificate) throws -> String {
        let port = try #require(test.tlsPort)
        let command = "openssl s_client -connect 127.0.0.1:\(port) </dev/null 2>/dev/null"
        return try certificate.run("sh", "-c", "\(command) | openssl x509 -noout -subject")
    }

    @Test("A reloaded certificate is used for new connections, and open connections are unaffected")
    func reload() async throws {
        let certificate = try Certificate(name: "first")
        try await TestServer.with(tls: certificate.settings) { test in
            #expect(try presentedSubject(test, certificate).contains("first"))
            let client = try await HTTP2Client(port: try #require(test.tlsPort))
            client.request("GET", "/hello", 1)
            #expect(await client.response(1)?.text == "hello")
            try certificate.make("second")
            #expect(try presentedSubject(test, certificate).contains("first"))
            try test.server.reloadTLS()
            #expect(try presentedSubject(test, certificate).contains("second"))
            client.request("GET", "/hello", 3)
            #expect(await client.response(3)?.text == "hello")
            client.close()
        }
    }

    @Test("Reloading an invalid or expired certificate fails and keeps the old one")
    func badReload() async throws {
        let certificate = try Certificate(name: "good")
        let other = try Certificate(name: "other")
        try await TestServer.with(tls: certificate.settings) { test in
            let chain = try other.run("cat", other.directory + "/chain.pem")
            for text in ["", "no certificate", chain] {
                try certificate.write(text, to: "chain.pem")
                #expect(throws: (any Error).self) { try test.server.reloadTLS() }
                #expect(try presentedSubject(test, certificate).contains("good"))
            }
            try certificate.makeExpired("expired")
            #expect(throws: (any Error).self) { try test.server.reloadTLS() }
            #expect(try presentedSubject(test, certificate).contains("good"))
        }
    }

    @Test("The server starts with an expired certificate and reports its expiry date")
    func expiredAtStart() async throws {
        let certificate = try Certificate()
        try certificate.makeExpired("expired")
        try await TestServer.with(tls: certificate.settings) { test in
            let subject = try presentedSubject(test, certificate)
            #expect(subject.contains("expired"))
            #expect(test.server.certificateDates?.end == 1_577_923_200)
        }
    }

    @Test("TLS versions below 1.3 are rejected by default")
    func oldVersions() async throws {
        let certificate = try Certificate()
        try await TestServer.with(tls: certificate.settings) { test in
            let port = try #require(test.tlsPort)
            func version(_ option: String) throws -> String {
                let command = "openssl s_client \(option) -connect 127.0.0.1:\(port) </dev/null"
                return try certificate.run("sh", "-c", "\(command) 2>&1 | grep 'New, TLSv' || true")
            }
            #expect(try version("-tls1_3").contains("TLSv1.3"))
            #expect(!(try version("-tls1_2").contains("TLSv1.2, Cipher is ECDHE")))
        }
    }

    @Test("A connection whose TLS handshake takes too long is closed")
    func slowHandshake() async throws {
        let certificate = try Certificate()
        try await TestServer.with(
            tls: certificate.settings,
            { $0.headTimeoutMilliseconds = 100 }
        ) { test in
            let client = try RawClient(port: try #require(test.tlsPort))
            #expect(try client.closes())
        }
    }

    @Test(
        "curl connects with HTTP/2 over TLS, HTTP/1.1 over TLS and plain HTTP/1.1",
        .enabled(if: Certificate.hasCurl, Certificate.missingCurl)
    )
    func curl() async throws {
        let certificate = try Certificate()
        try await TestServer.with(tls: certificate.settings) { test in
            let port = try #require(test.tlsPort)
            for (option, url, version) in [
                ("--http2", "https://127.0.0.1:\(port)", "2"),
                ("--http1.1", "https://127.0.0.1:\(port)", "1.1"),
                ("--http1.1", "http://127.0.0.1:\(test.port)", "1.1"),
            ] {
                let output = try certificate.run(
                    "curl",
                    "-sk",
                    option,
                    "-d",
                    "x=\(version)",
                    "-w",
                    " %{http_version}",
                    url + "/echo"
                )
                #expect(output == "x=\(version) \(version)")
            }
        }
    }
}
