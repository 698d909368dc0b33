import Encryption
package import GatewayCore
import Homeserver
package import MatrixModel
import MatrixRules

/// Validates the user ID and profile of a new account, and compares secrets in constant time.
extension Call {
    /// Compares two secrets in constant time.
    package static func isEqual(_ given: String, _ expected: String) -> Bool {
        // The strings are hashed first, so that the time of the comparison does not depend on their
        // lengths.
        Cipher.constantTimeEquals(
            Cipher.sha256(Array(given.utf8)),
            Cipher.sha256(Array(expected.utf8))
        )
    }

    /// Returns the user ID for a new account, with the localpart converted to lower case.
    package func newUser(_ localpart: String) async throws(MatrixError) -> UserID {
        try admit(.user)
        let server = ServerName(trusted: settings.serverName)
        guard let user = UserID(new: localpart.lowercased(), on: server) else {
            throw MatrixError(
                .invalidUsername,
                "A username may contain only the characters a-z, 0-9 and . _ = - / +"
            )
        }
        try await gateway.checkNotReserved(user)
        guard try await gateway.spelling(of: user) == user else { throw .differsOnlyByCase }
        return user
    }
}

extension GatewaySettings {
    /// Throws `M_INVALID_PARAM` unless a display name from a form or a file is one line of text.
    package func checkAssignedName(_ name: String) throws(MatrixError) {
        try checkProfile(displayName: name)
        guard !name.isEmpty,
            !name.unicodeScalars.contains(where: { $0.properties.generalCategory == .control })
        else { throw .invalidParam("A display name must be one line of text.") }
    }

    /// Throws `M_INVALID_PARAM` if a display name or an avatar URL exceeds its size limit, or if
    /// the URL is neither empty nor an `mxc://` URI.
    package func checkProfile(
        displayName: String? = nil,
        avatarURL: String? = nil
    ) throws(MatrixError) {
        guard displayName?.utf8.count ?? 0 <= limits.displayNameBytes else {
            throw .invalidParam(
                "A display name must not be longer than \(limits.displayNameBytes) bytes"
            )
        }
        guard avatarURL?.utf8.count ?? 0 <= limits.avatarURLBytes else {
            throw .invalidParam(
                "An avatar URL must not be longer than \(limits.avatarURLBytes) bytes"
            )
        }
        if let avatarURL, !avatarURL.isEmpty, !EventContent.isMediaURI(avatarURL) {
            throw .invalidParam("An avatar URL must be an mxc:// URI. Upload the image first.")
        }
    }
}
