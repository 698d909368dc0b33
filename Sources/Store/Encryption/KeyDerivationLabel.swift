/// A domain separation label for a key derivation, a MAC or an encrypted envelope.
///
/// The raw values are part of the stored and wire formats. Changing one invalidates all data and
/// credentials that depend on it. Renaming a case is safe.
///
/// A new label has the form `warbler/<purpose>/1` and needs a vector in `KeyDerivationLabelTests`.
/// No label may be a prefix of another, so that a parameter can follow a label without ambiguity.
/// The labels for database files are in `CRocksDB/FileCipher.cpp`.
package enum KeyDerivationLabel: String, CaseIterable, Sendable {
    // MARK: Stored data

    /// The key that encrypts a ring key, derived from a root key.
    case rootWrap = "warbler/root-wrap/1"
    /// The prefix of the associated data of an encrypted ring key.
    case rootSlot = "warbler/slot/1"
    /// The key that encrypts the body of a key ring file.
    case ringBody = "warbler/ring-body/1"
    /// The key that authenticates the small files of a data directory.
    case nodeFile = "warbler/node-file/1"
    /// The public fingerprint of a key.
    case keyFingerprint = "warbler/fingerprint/1"
    /// The prefix of the associated data of a wrapped key.
    case keyWrap = "warbler/wrap/2"
    /// The key that encrypts the content of one event. The event ID follows the label.
    case eventContent = "warbler/ev/1"
    /// The key that encrypts one item of user data. The item kind (u8) follows the label.
    case userItem = "warbler/item/1"
    /// The salt that binds a user key or an audit key to a server key generation.
    case contentGeneration = "warbler/content-generation/1"
    /// The key that encrypts one cached thumbnail. A counter follows the label.
    case thumbnail = "warbler/thumbnail/1"
    /// The key that hashes the tokens of one sender in one room for the search index.
    case searchIndex = "warbler/search-index/1"
    /// The key that hashes the email addresses that one account has had.
    case addressHistory = "warbler/address-history/1"

    // MARK: Cluster, backups and integrations

    /// The private key that authenticates a node to its peers.
    case peerKey = "warbler/peer-key/1"
    /// The MAC prefix with which nodes prove that they know the join secret.
    case seedProof = "warbler/seed-proof/1"
    /// The key with which a recovered node proves to its former peers that it has the server keys.
    case recoveryProof = "warbler/recovery-proof/1"
    /// The seed of the key that signs backups.
    case backupSignature = "warbler/backup-signature/1"
    /// The key with which the cluster reads its own backup records.
    case backupRecords = "warbler/backup-records/1"
    /// The key that encrypts the credentials of backup targets.
    case backupCredentials = "warbler/backup-access/1"
    /// The key that encrypts the settings of integrations.
    case integrationSettings = "warbler/integration-settings/1"
    /// The HPKE exporter context for the content key of an archive.
    case archiveContent = "warbler/archive-content/1"
    /// The MAC prefix that binds an encrypted audit field to a user's key.
    case auditUserKey = "warbler/audit/1"
    /// The seed of the key that signs audit checkpoints.
    case auditCheckpoint = "warbler/audit/checkpoint/1"
    /// The MAC key with which the audit log detects a changed secret in the configuration.
    case auditFingerprint = "warbler/audit/fingerprint/1"
    /// The key that authenticates the tickets of an approved export of a held room.
    case holdExportTicket = "warbler/hold-export-ticket/1"

    // MARK: Tokens and authentication

    /// The key that authenticates refresh tokens and expiring access tokens.
    case refreshTokenMAC = "warbler/refresh-token-mac/1"
    /// The key for the stored MAC of the secret in a refresh token.
    case refreshTokenSecret = "warbler/refresh-token-secret/1"
    /// The name under which the translation of an imported token is stored.
    case importedTokenName = "warbler/imported-token-name/1"
    /// The key that encrypts the translation of an imported token.
    case importedTokenKey = "warbler/imported-token-key/1"
    /// The key for the stored MACs of recovery codes and app passwords.
    case recoveryCode = "warbler/recovery-code/1"
    /// The key for the stored MACs of linked OIDC and LDAP identities.
    case externalIdentity = "warbler/external-identity/1"
    /// The key that encrypts WebAuthn challenges.
    case passkeyChallenge = "warbler/passkey-challenge/1"
    /// The key for WebAuthn user handles.
    case passkeyUserHandle = "warbler/passkey-user-handle/1"
    /// The key that encrypts the session IDs of user-interactive authentication.
    case interactiveAuthSession = "warbler/uia-session/1"
    /// The key for the secrets of user-interactive authentication sessions.
    case interactiveAuthSecret = "warbler/uia-secret/1"
    /// The key for the pseudonyms of the networks that users log in from.
    case loginNetwork = "warbler/login-network/1"
    /// The key for the IDs of server notice rooms.
    case serverNoticeRoomID = "warbler/server-notice-room-id/1"
    /// The key for the IDs of sync filters.
    case filterID = "warbler/filter-id/1"
    /// The key that authenticates the IDs of delayed events.
    case delayID = "warbler/delay-id/1"
    /// The keys for the media IDs of URL preview images. A number follows the label: 0 for the
    /// encryption key, and 1 for the key that derives the nonce.
    case previewImageID = "warbler/preview-image-id/1"

    // MARK: OAuth and browser sessions

    /// The key that authenticates OAuth client IDs.
    case oauthClientID = "warbler/oauth-client-id/1"
    /// The key that encrypts OAuth authorization codes.
    case authorizationCode = "warbler/authorization-code/1"
    /// The key that encrypts the tokens of AI agents. The timeline number follows the label.
    case agentToken = "warbler/agent-token/1"
    /// The seed of the key that signs ID tokens.
    case idToken = "warbler/id-token/1"
    /// The key that encrypts the state in the forms of the login page.
    case loginForm = "warbler/login-form/1"
    /// The key that encrypts session cookies.
    case browserSession = "warbler/browser-session/1"
    /// The key that encrypts invitation and recovery links. The timeline number follows the label.
    case oneTimeLink = "warbler/one-time-link/1"
    /// The key that encrypts the `state` parameter sent to an OIDC provider.
    case oidcState = "warbler/oidc-state/1"
    /// The MAC input for the PKCE code verifier of a login at an OIDC provider.
    case oidcCodeVerifier = "warbler/oidc-code-verifier/1"
    /// The MAC input for the nonce of a login at an OIDC provider.
    case oidcNonce = "warbler/oidc-nonce/1"

    // MARK: CLI login

    /// The parent key of the other labels in this group. The timeline number follows the label.
    case cliLogin = "warbler/cli-login/1"
    /// The key that encrypts device codes (RFC 8628).
    case cliDeviceCode = "warbler/cli-device-code/1"
    /// The key that encrypts remote CLI tokens.
    case cliToken = "warbler/cli-token/1"
    /// The MAC prefix that binds a user code to the network that requested the code.
    case cliUserCodeNetwork = "warbler/cli-user-code-network/1"
    /// The MAC prefix that binds a user code to the minute of its creation.
    case cliUserCodeTime = "warbler/cli-user-code-time/1"

    /// The label in ASCII, without a terminator.
    package var bytes: [UInt8] { Array(rawValue.utf8) }
}
