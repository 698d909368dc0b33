import MatrixModel
package import Primitives
import Projections

extension SetCrossSigningKeys {
    package var bytesRecorded: Int {
        keys.master.count + keys.selfSigning.count + keys.userSigning.count
            + Command.entryOverheadBytes
    }

    package var scopes: [ByteString] { MembershipRow.scopes(ofDevicesOf: userID) }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard try decider.rows.account(userID)?.isDeactivated == false else {
            return .rejected(.notFound("User not found"))
        }
        let before = try decider.rows.crossSigningKeys(of: userID) ?? CrossSigningKeys()
        let after = before.replaced(by: keys)
        guard after != before else { return .repeated(.done, after: .zero) }
        // Another device uploaded keys first, so this upload is now a replacement and requires
        // authentication.
        guard mayReplace || !before.requiresAuthentication(from: keys) else {
            return .rejected(.changedMeanwhile)
        }
        guard !after.master.isEmpty else {
            return .rejected(.missingParam("master_key"))
        }
        // Signatures use the same form of key ID for devices and cross-signing keys, so equal IDs
        // would be ambiguous.
        guard
            try keys.ids.allSatisfy({
                try decider.rows.device(userID, DeviceID(trusted: $0.raw)) == nil
            })
        else {
            return .rejected(
                .forbidden("The ID of this cross-signing key is already in use as a device ID")
            )
        }
        let replacesKeys = before.wouldBeReplaced(by: keys)
        let fact = CrossSigningSet(userID: userID, keys: after, replacesKeys: replacesKeys)
        return .append(
            [.crossSigningSet(fact)] + (try decider.broadcastDeviceList(of: userID)),
            .done
        )
    }
}

extension CrossSigningSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        rows.put(rows.keys.crossSigning(userID), keys)
        if replacesKeys { rows.deleteBlind(rows.keys.signatures(userID)) }
        rows.put(rows.keys.keyUpdates(userID, of: userID), Counter(place.index.raw))
        rows.notify(.user(userID: userID, .devices))
    }
}
