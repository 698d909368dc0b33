import MatrixModel
package import Primitives

extension SetAccountData {
    /// The maximum number of items for one user across all rooms. A user typically has a few items
    /// in each room.
    package static let itemsMax = 20_000
    /// The maximum total encrypted size for one user, in bytes. An initial sync returns all of it.
    package static let bytesMax = 8 << 20

    package var bytesRecorded: Int { content.count + Command.entryOverheadBytes }
    package var mayWait: Bool { type == "m.fully_read" }

    /// A repeated conditional write is rejected. The sender of a read marker then finds that the
    /// marker has already moved.
    package var needsStoredResult: Bool { replacing == nil || type != "m.fully_read" }

    /// No scope is used. In-flight entries are not counted yet, so concurrent commands may slightly
    /// exceed the limit.
    package var scopes: [ByteString] { [] }

    /// The item's key in `Decider.busyScopes`. Only a conditional write waits for an in-flight
    /// entry that sets the item.
    private var item: ByteString { "\(userID)\u{0}\(roomID?.raw ?? "")\u{0}\(type)" }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let item = item
        if replacing != nil, let index = decider.busyScopes[item] { return .wait(until: index) }
        return try decider.withKey(userID) { decider, key in
            let usage = try decider.rows.accountDataUsage(userID)
            let stored = try decider.rows.accountData(userID, roomID, type)
            if let replacing, stored?.index ?? .zero != replacing {
                return .rejected(.changedMeanwhile)
            }
            // Clients often rewrite unchanged data, and each write would otherwise stay in the log.
            if decider.busyScopes[item] == nil, let sealed = stored?.ciphertext,
                decider.decrypt(sealed, .accountData(userID, roomID, type), key) == content
            {
                return .repeated(.done, after: .zero)
            }
            let before = stored?.ciphertext.count
            let sealed = decider.encrypt(content, .accountData(userID, roomID, type), key)
            guard before != nil || usage.items < Self.itemsMax,
                sealed.count <= before ?? 0
                    || Int(usage.bytes) - (before ?? 0) + sealed.count <= Self.bytesMax
            else {
                return .rejected(
                    .limitReached("This account has reached its storage limit for account data")
                )
            }
            let fact = AccountDataSet(userID: userID, roomID: roomID, type: type, sealed: sealed)
            decider.busyScopes[item] = context.nextIndex
            let referrer = FileReferrer(accountData: type, of: userID, in: roomID)
            let references = decider.references(in: content, by: userID, from: referrer)
            return .append([.accountDataSet(fact)] + references, .done)
        }
    }
}
