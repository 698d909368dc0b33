package import Credentials
import Encryption
import MatrixModel

/// The keys and codecs that the OAuth endpoints share. The service is stateless: every node can
/// decrypt the tokens that clients and browsers present.
package struct OAuthService: Sendable {
    package let clients: OAuthClients
    package let codes: EncryptedTokenCodec
    package let logins: EncryptedTokenCodec
    /// The codec for browser sessions on the server's web pages.
    package let browserSessions: EncryptedTokenCodec
    package let links: EncryptedTokenCodec
    /// The codec for unsubscribe links, which grant no access and must outlast a restore.
    let unsubscribeLinks: EncryptedTokenCodec
    /// The codec for the state that a browser carries to an OIDC provider and back.
    package let oidcStates: EncryptedTokenCodec
    package let externalNames: ExternalIdentityHasher
    package let generatedSecrets: GeneratedSecrets
    package let passkeys: Passkeys
    package let identities: IDTokenIssuer

    init(key: RotatingKey, permanentKey: SecretKey, timelineNumber: UInt64) {
        clients = OAuthClients(key: permanentKey)
        codes = EncryptedTokenCodec(key: key, for: .authorizationCode)
        logins = EncryptedTokenCodec(key: key, for: .loginForm)
        browserSessions = EncryptedTokenCodec(key: key, for: .browserSession)
        // A restore invalidates all links, because the restored data may lack the account that
        // consumed an invitation.
        links = EncryptedTokenCodec(key: key, for: .oneTimeLink, number: timelineNumber)
        unsubscribeLinks = EncryptedTokenCodec(
            key: RotatingKey(fixed: permanentKey),
            for: .oneTimeLink
        )
        oidcStates = EncryptedTokenCodec(key: key, for: .oidcState)
        externalNames = ExternalIdentityHasher(key: permanentKey)
        // Recovery codes must outlive a compromise, because they replace exposed authenticators.
        generatedSecrets = GeneratedSecrets(key: permanentKey)
        passkeys = Passkeys(key: key, permanentKey: permanentKey)
        identities = IDTokenIssuer(key: key)
    }
}
