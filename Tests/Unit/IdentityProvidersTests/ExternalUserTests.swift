import IdentityProviders
import Testing

/// Tests the validation of the subjects and names that external identity providers supply.
@Suite("Users of external identity providers")
struct ExternalUserTests {
    @Test("An external user needs a subject of 1 to 255 bytes")
    func subject() {
        #expect(ExternalUser(subject: "") == nil)
        #expect(ExternalUser(subject: String(repeating: "s", count: 256)) == nil)
        #expect(ExternalUser(subject: String(repeating: "s", count: 255)) != nil)
    }

    @Test("An empty or overlong name is ignored rather than rejected")
    func optionalNames() throws {
        let user = try #require(
            ExternalUser(
                subject: "1",
                name: "",
                displayName: String(repeating: "n", count: 256)
            )
        )
        #expect(user.name == nil)
        #expect(user.displayName == nil)
        #expect(ExternalUser(subject: "1", name: "ada")?.name == "ada")
    }
}
