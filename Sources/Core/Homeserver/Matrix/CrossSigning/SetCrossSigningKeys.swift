package import MatrixModel
package import Primitives
import Projections

/// Uploads cross-signing keys. Empty ones stay as they are.
package struct SetCrossSigningKeys: CommandPayload {
    package var userID: UserID
    package var keys: CrossSigningKeys
    /// Keys that are there may give way: the user proved who they are.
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
            + Command.bytesAround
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
        // Somebody else's device was faster: now it is a replacement, which asks for more.
        guard mayReplace || !before.isGuarded(from: keys) else {
            return .rejected(.changedMeanwhile)
        }
        guard !after.master.isEmpty else {
            return .rejected(.missingParam("master_key"))
        }
        // Signatures name either by the same words: one could be taken for the other.
        guard
            try keys.ids.allSatisfy({
                try decider.rows.device(userID, DeviceID(trusted: $0.raw)) == nil
            })
        else {
            return .rejected(
                .forbidden("The ID of this cross-signing key is already in use as a device ID")
            )
        }
        let isOther = before.gives(wayTo: keys)
        let fact = CrossSigningSet(userID: userID, keys: after, isOther: isOther)
        return .append(
            [.crossSigningSet(fact)] + (try decider.spreadDeviceList(of: userID)),
            .done
        )
    }
}

/// A user has these cross-signing keys.
package struct CrossSigningSet: FactPayload {
    package static var kind: UInt8 { 48 }
    package static var retention: Retention { .passing }
    package var userID: UserID
    package var keys: CrossSigningKeys
    /// They took the place of others, whose signatures say nothing any more.
    package var isOther: Bool

    package init(userID: UserID, keys: CrossSigningKeys, isOther: Bool) {
        self.userID = userID
        self.keys = keys
        self.isOther = isOther
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        keys.encode(into: &writer)
        writer.bool(isOther)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        keys = try CrossSigningKeys(from: &reader)
        isOther = try reader.bool()
    }

    package func fold(
        into rows: inout RowFolder,
        at place: FactPlace
    ) throws {
        rows.put(rows.keys.crossSigning(userID), keys)
        if isOther { rows.deleteUnread(rows.keys.signatures(userID)) }
        rows.put(rows.keys.keyNews(userID, of: userID), Counter(place.index.raw))
        rows.note(.user(userID: userID, .devices))
    }
}
