import Encryption
package import Identity
import MatrixModel

/// What OAuth's endpoints share. Nothing is kept here: what clients and browsers carry opens at every node.
package struct OAuthService: Sendable {
    package let clients: OAuthClients
    package let codes: SealedNotes
    package let logins: SealedNotes
    /// Who is logged in on our pages.
    package let people: SealedNotes
    package let links: SealedNotes
    /// What browsers take to providers and back.
    package let trips: SealedNotes
    let foreigners: ForeignNames
    package let written: WrittenSecrets
    package let passkeys: Passkeys
    package let identities: IdentityTokens

    init(key: SecretKey, incarnation: UInt64) {
        clients = OAuthClients(key: key)
        codes = SealedNotes(key: key, for: .authorizationCode)
        logins = SealedNotes(key: key, for: .loginForm)
        people = SealedNotes(key: key, for: .browserSession)
        // A restore ends them all: it may leave out the account by which an invitation was used up.
        links = SealedNotes(key: key, for: .oneTimeLink, number: incarnation)
        trips = SealedNotes(key: key, for: .oidcState)
        foreigners = ForeignNames(key: key)
        written = WrittenSecrets(key: key)
        passkeys = Passkeys(key: key)
        identities = IdentityTokens(key: key)
    }
}
