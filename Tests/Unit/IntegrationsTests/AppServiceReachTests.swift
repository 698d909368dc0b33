import GatewayCore
import MatrixModel
import Testing

/// Tests which updates of a registration need approval.
@Suite("Reach of application services")
struct AppServiceReachTests {
    private static let own: JSONValue = ["regex": "@a_", "exclusive": true]
    private static let shared: JSONValue = ["regex": "@a_", "exclusive": false]

    private func registration(_ changes: JSONValue) throws -> AppServiceRegistration {
        var file: JSONValue = [
            "id": "a", "url": "http://a.example", "as_token": "the-token-of-the-bridge",
            "hs_token": "other", "sender_localpart": "a", "namespaces": ["users": [Self.own]],
        ]
        for member in changes.members ?? [] { file[member.key] = member.value }
        return try AppServiceRegistration(file: file)
    }

    @Test("A pattern or a feature extends the reach when it is added, but not when it is removed")
    func additions() throws {
        let additions: [JSONValue] = [
            ["receive_ephemeral": true], ["de.sorunome.msc2409.push_ephemeral": true],
            ["rate_limited": false], ["namespaces": ["users": [Self.own, Self.shared]]],
            ["namespaces": ["users": [Self.own], "aliases": [Self.own]]],
            ["namespaces": ["users": [Self.own], "rooms": [Self.own]]],
        ]
        for changes in additions {
            #expect(try registration(changes).exceeds(registration([:])), "\(changes)")
            #expect(try !registration([:]).exceeds(registration(changes)), "\(changes)")
        }
    }

    @Test("A new sender extends the reach, and so does the removal of a limit on a shared pattern")
    func indirectGrowth() throws {
        #expect(try registration(["sender_localpart": "b"]).exceeds(registration([:])))
        let limited = try registration(["namespaces": ["aliases": [Self.own, Self.shared]]])
        #expect(try registration(["namespaces": ["aliases": [Self.shared]]]).exceeds(limited))
    }

    @Test("A new URL extends the reach only of a service whose addition needs approval")
    func receiver() throws {
        let moved: JSONValue = ["url": "http://a.example/b", "id": "b", "protocols": ["irc"]]
        #expect(try !registration(moved).exceeds(registration([:])))
        let wide: JSONValue = ["users": [Self.own, Self.shared]]
        let old = try registration(["namespaces": wide])
        #expect(try registration(["namespaces": wide, "url": "http://a.example/b"]).exceeds(old))
        #expect(try registration(moved).exceeds(old))
        #expect(try !registration(["namespaces": wide, "url": nil]).exceeds(old))
    }
}
