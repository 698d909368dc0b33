import Glibc
import IdentityProviders
import Testing

/// Tests that need a working LDAP server are in `Tests/EndToEnd/Accounts/test_ldap.py`.
@Suite("LDAP outages")
struct LDAPOutageTests {
    /// Ignores SIGPIPE, as the daemon does, because libldap writes to closed connections.
    init() { signal(SIGPIPE, SIG_IGN) }

    /// A server that accepts connections and never responds.
    private final class SilentServer {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue), 0)
        private(set) var port: UInt16 = 0

        init() {
            var address = sockaddr_in()
            address.sin_family = sa_family_t(AF_INET)
            address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
            var size = socklen_t(MemoryLayout<sockaddr_in>.size)
            withUnsafeMutableBytes(of: &address) { bytes in
                let pointer = bytes.assumingMemoryBound(to: sockaddr.self).baseAddress!
                #expect(bind(descriptor, pointer, size) == 0 && listen(descriptor, 8) == 0)
                getsockname(descriptor, pointer, &size)
            }
            port = UInt16(bigEndian: address.sin_port)
        }

        /// Returns whether a client has connected since the last call.
        func hasNewConnection() -> Bool {
            let caller = accept(descriptor, nil, nil)
            if caller >= 0 { close(caller) }
            return caller >= 0
        }

        deinit { close(descriptor) }
    }

    private func settings(_ port: UInt16, isTLS: Bool = true) -> LDAPSettings {
        let address = LDAPAddress(host: "127.0.0.1", port: port, isTLS: isTLS)
        return LDAPSettings(addresses: [address], base: "dc=a")
    }

    private func cause(_ directory: LDAPDirectory) async -> LDAPFailure.Cause? {
        do throws(LDAPFailure) {
            try await directory.check()
            return nil
        } catch { return error.cause }
    }

    @Test(
        "An unresponsive LDAP server times out, and later requests fail without connecting",
        arguments: [true, false]
    )
    func silence(isTLS: Bool) async {
        let silence = SilentServer()
        var settings = settings(silence.port, isTLS: isTLS)
        settings.timeoutMilliseconds = 2_000
        // The outage must last longer than any delay in the test.
        settings.outageMilliseconds = 86_400_000
        let directory = LDAPDirectory(settings)
        defer { directory.stop() }
        #expect(await cause(directory) == .unreachable)
        #expect(silence.hasNewConnection())
        for _ in 0..<100 { #expect(await cause(directory) == .unreachable) }
        #expect(!silence.hasNewConnection(), "another request was made to wait")
    }

    @Test("No password is sent if the CA certificates cannot be loaded")
    func noAuthorities() async {
        let silence = SilentServer()
        var settings = settings(silence.port)
        settings.caFile = "/nowhere"
        let directory = LDAPDirectory(settings)
        defer { directory.stop() }
        #expect(await cause(directory) == .invalidCAFile)
        withExtendedLifetime(silence) {}
    }

    @Test(
        "An empty password is rejected without contacting the LDAP server",
        arguments: ["", "\0", "\0secret"]
    )
    func emptyPassword(password: String) async throws {
        // No server listens on this port, so any request would fail.
        let directory = LDAPDirectory(settings(1))
        defer { directory.stop() }
        let user = try #require(ExternalUser(subject: "1"))
        let candidate = LDAPDirectory.Candidate(user: user, dn: "uid=ada")
        #expect(try await directory.verifyPassword(password, of: candidate) == false)
        await #expect(throws: LDAPFailure.self) {
            try await directory.verifyPassword("secret", of: candidate)
        }
        #expect(try await directory.find("") == nil)
    }
}
