package import MatrixModel
package import Primitives
import Projections

/// A command that uploads cross-signing keys. An empty key leaves the stored key unchanged.
package struct SetCrossSigningKeys: UserCommand {
    package var userID: UserID
    package var keys: CrossSigningKeys
    /// Whether existing keys may be replaced because the user has authenticated again.
    package var mayReplace: Bool
    package init(userID: UserID, keys: CrossSigningKeys, mayReplace: Bool) {
        self.userID = userID
        self.keys = keys
        self.mayReplace = mayReplace
    }

    package static var kind: UInt8 { 38 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        keys.encode(into: &writer)
        writer.bool(mayReplace)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        keys = try CrossSigningKeys(from: &reader)
        mayReplace = try reader.bool()
    }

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

/// A fact that records a user's current cross-signing keys.
package struct CrossSigningSet: FactPayload {
    package static var kind: UInt8 { 48 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var keys: CrossSigningKeys
    /// Whether the keys replace different ones, which invalidates the user's existing signatures.
    package var replacesKeys: Bool

    package init(userID: UserID, keys: CrossSigningKeys, replacesKeys: Bool) {
        self.userID = userID
        self.keys = keys
        self.replacesKeys = replacesKeys
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        keys.encode(into: &writer)
        writer.bool(replacesKeys)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        keys = try CrossSigningKeys(from: &reader)
        replacesKeys = try reader.bool()
    }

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
