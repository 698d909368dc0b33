import Encryption
package import MatrixModel
package import Primitives

/// Sets one item of account data.
package struct SetAccountData: CommandPayload {
    /// Of all rooms together: a user has a few items in each.
    package static let itemsMax = 20_000
    /// Sealed. All of it is told in a first sync.
    package static let bytesMax = 8 << 20

    package var userID: UserID
    /// Nil for global items.
    package var roomID: RoomID?
    package var type: ByteString
    /// A JSON object.
    package var content: [UInt8]
    /// The item that `content` was made from, by the log index that set it; zero where there was none.
    /// If it is another one by now, nothing happens. Nil takes the place of any.
    package var replacing: LogIndex?
    package init(
        userID: UserID,
        roomID: RoomID?,
        type: ByteString,
        content: [UInt8],
        replacing: LogIndex? = nil
    ) {
        self.userID = userID
        self.roomID = roomID
        self.type = type
        self.content = content
        self.replacing = replacing
    }

    package static var kind: UInt8 { 29 }
    package static var version: UInt8 { 2 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.stringOrEmpty(roomID)
        writer.string(type)
        writer.blob(content)
        writer.basis(replacing)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        roomID = try reader.stringOrNil()
        type = try reader.string()
        content = Array(try reader.blob())
        replacing = try reader.basis()
    }

    package var bytesRecorded: Int { content.count + Command.bytesAround }

    /// Entries under way are not counted yet: a few may pass the cap together.
    package var scopes: [ByteString] { [] }

    /// Only who replaces what they read has to wait for an entry under way that sets the item.
    private var item: ByteString { "\(userID)\u{0}\(roomID?.raw ?? "")\u{0}\(type)" }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let item = item
        if replacing != nil, let index = decider.busy[item] { return .wait(until: index) }
        return try decider.withKey(userID) { decider, key in
            let usage = try decider.rows.accountDataTally(userID)
            let stored = try decider.rows.accountData(userID, roomID, type)
            if let replacing, stored?.index ?? .zero != replacing {
                return .rejected(.changedMeanwhile)
            }
            // Clients write again and again what is there, and the log would keep each.
            if decider.busy[item] == nil, let sealed = stored?.sealed,
                (try? ItemSealer.open(sealed, for: .accountData(userID, roomID, type), with: key))
                    == content
            {
                return .repeated(.done, after: .zero)
            }
            let before = stored?.sealed.count
            let sealed = decider.seal(content, .accountData(userID, roomID, type), key)
            guard before != nil || usage.items < Self.itemsMax,
                sealed.count <= before ?? 0
                    || Int(usage.bytes) - (before ?? 0) + sealed.count <= Self.bytesMax
            else {
                return .rejected(
                    .limitReached("This account has reached its storage limit for account data")
                )
            }
            let fact = AccountDataSet(userID: userID, roomID: roomID, type: type, sealed: sealed)
            decider.busy[item] = context.nextIndex
            return .append([.accountDataSet(fact)], .done)
        }
    }
}
