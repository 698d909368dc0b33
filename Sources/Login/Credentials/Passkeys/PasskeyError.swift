/// The reason why a WebAuthn response was rejected.
package enum PasskeyError: Error, Hashable, Sendable {
    /// The response cannot be parsed or is too large.
    case malformed
    /// The response is for a different ceremony than the one requested.
    case wrongPurpose
    /// The response was created for another site or in a cross-origin frame.
    case wrongOrigin
    /// The challenge has expired or was issued to another user or browser.
    case stale
    /// The user presence flag is not set.
    case userNotPresent
    /// The public key is invalid or uses an unsupported algorithm.
    case unsupportedKey
    /// The passkey is not registered for this account.
    case unknownPasskey
    case wrongSignature
    /// The signature counter did not increase, which indicates a cloned authenticator.
    case cloned
}
