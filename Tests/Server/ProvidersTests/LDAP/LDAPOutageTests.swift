import Glibc
import Testing

import Providers

/// Tests that need a working LDAP server are in `Tests/Integration/tests/test_directory.py`.
@Suite("A directory that does not work")
struct LDAPOutageTests {
    /// As in the daemon: libldap writes to whoever has gone.
    init() { signal(SIGPIPE, SIG_IGN) }

    /// Takes connections, and never says a word.
    private final class Silence {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue), 0)
        private(set) var port: UInt16 = 0

        init() {
            var address = sockaddr_in()
            address.sin_family = sa_family_t(AF_INET)
            address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
            var size = socklen_t(MemoryLayout<sockaddr_in>.size)
            withUnsafeMutableBytes(of: &address) { bytes in
                let place = bytes.assumingMemoryBound(to: sockaddr.self).baseAddress!
                #expect(bind(descriptor, place, size) == 0 && listen(descriptor, 8) == 0)
                getsockname(descriptor, place, &size)
            }
            port = UInt16(bigEndian: address.sin_port)
        }

        /// Whether somebody has called since this was last asked.
        func isCalled() -> Bool {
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
        "One that falls silent holds nobody up for ever, and the next one not at all",
        arguments: [true, false]
    )
    func silence(isTLS: Bool) async {
        let silence = Silence()
        var settings = settings(silence.port, isTLS: isTLS)
        settings.answerMilliseconds = 2_000
        // Longer than any test is held up.
        settings.outageMilliseconds = 86_400_000
        let directory = LDAPDirectory(settings)
        defer { directory.stop() }
        #expect(await cause(directory) == .away)
        #expect(silence.isCalled())
        for _ in 0..<100 { #expect(await cause(directory) == .away) }
        #expect(!silence.isCalled(), "somebody else was made to wait")
    }

    @Test("No password is sent where nobody is believed")
    func noAuthorities() async {
        let silence = Silence()
        var settings = settings(silence.port)
        settings.authorityFile = "/nowhere"
        let directory = LDAPDirectory(settings)
        defer { directory.stop() }
        #expect(await cause(directory) == .noAuthorities)
        withExtendedLifetime(silence) {}
    }

    @Test("The empty password is wrong before anybody is asked", arguments: ["", "\0", "\0secret"])
    func emptyPassword(password: String) async throws {
        // Nobody listens there: to ask would fail.
        let directory = LDAPDirectory(settings(1))
        defer { directory.stop() }
        let person = try #require(ForeignPerson(subject: "1"))
        let candidate = LDAPDirectory.Candidate(person: person, place: "uid=ada")
        #expect(try await directory.isRight(password, of: candidate) == false)
        await #expect(throws: LDAPFailure.self) {
            try await directory.isRight("secret", of: candidate)
        }
        #expect(try await directory.find("") == nil)
    }
}
