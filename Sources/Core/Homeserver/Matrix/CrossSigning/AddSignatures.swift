import MatrixModel
package import Primitives
import Projections

extension AddSignatures {
    /// The maximum number of signatures in one command. A client normally signs a few devices or
    /// one user at a time.
    package static let countMax = 500

    package var bytesRecorded: Int { Command.entryOverheadBytes + 256 * signatures.count }

    /// The signing keys must not be replaced while this command is in flight.
    package var scopes: [ByteString] { MembershipRow.scopes(ofDevicesOf: userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rows = decider.rows
        let keys = try rows.crossSigningKeys(of: userID) ?? CrossSigningKeys()
        let signers = Signers(
            master: CrossSigningKeys.id(of: keys.master),
            selfSigning: CrossSigningKeys.id(of: keys.selfSigning).map(KeySignature.name),
            userSigning: CrossSigningKeys.id(of: keys.userSigning).map(KeySignature.name)
        )
        let new = try signatures.filter {
            try isStillValid($0, by: signers, rows)
                && rows[rows.keys.signature(userID, $0)]?.bytes != Array($0.signature.utf8)
        }
        guard !new.isEmpty else { return .repeated(.done, after: .zero) }
        let affectsOwnKeys = new.contains { $0.target == userID }
        return .append(
            [.signaturesAdded(SignaturesAdded(userID: userID, signatures: new))]
                + (affectsOwnKeys ? try decider.broadcastDeviceList(of: userID) : []),
            .done
        )
    }

    /// The IDs of the user's current cross-signing keys.
    private struct Signers {
        var master: ByteString?
        var selfSigning: ByteString?
        var userSigning: ByteString?
    }

    /// Returns whether the signing key and, for the user's own keys, the signed key still exist.
    ///
    /// Keys may have been replaced or devices logged out since the gateway verified the signature.
    /// A signature by or of such a key would never be deleted.
    private func isStillValid(
        _ signature: KeySignature,
        by signers: Signers,
        _ rows: StateReader
    ) throws -> Bool {
        func isKnown(_ device: DeviceID) throws -> Bool {
            try rows.deviceKeys(userID, device)?.published.isEmpty == false
        }
        guard signature.target == userID else { return signature.keyID == signers.userSigning }
        if signature.targetID == signers.master {
            return try KeySignature.device(of: signature.keyID).map(isKnown) ?? false
        }
        return try signature.keyID == signers.selfSigning
            && isKnown(DeviceID(trusted: signature.targetID.raw))
    }
}

extension SignaturesAdded {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        for signature in signatures {
            rows.put(rows.keys.signature(userID, signature), BareRow(signature.signature))
            rows.put(rows.keys.keyUpdates(userID, of: signature.target), Counter(place.index.raw))
        }
        rows.notify(.user(userID: userID, .devices))
    }
}
