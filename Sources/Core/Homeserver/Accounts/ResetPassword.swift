import MatrixModel
package import Primitives

extension ResetPassword {
    package var scopes: [ByteString] { [ByteString(userID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let links = try decider.rows.credentialHashes(.resetLink, of: userID)
        guard links.unexpired(at: context.now).contains(linkHash) else {
            return .rejected(.forbidden("The link is no longer valid. Request a new link."))
        }
        return try decider.withFactors(of: userID) { decider, key, stored in
            var factors = stored
            factors.appPasswords = []
            let password = try decider.setPassword(passwordHash, of: userID, key)
            let remaining = decider.store(factors, of: userID, key)
            let used = CredentialHashesSet(.resetLink, of: userID, hashes: [])
            return .append([password, remaining, .credentialHashesSet(used)], .done)
        }
    }
}
