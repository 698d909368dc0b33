import Encryption
package import MatrixModel
package import Primitives

/// A command that stores a `/sync` filter under an ID that the gateway generated.
package struct StoreFilter: UserCommand {
    package var userID: UserID
    package var filterID: String
    /// A JSON object.
    package var content: [UInt8]
    package init(userID: UserID, filterID: String, content: [UInt8]) {
        self.userID = userID
        self.filterID = filterID
        self.content = content
    }

    package static var kind: UInt8 { 30 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.string(filterID)
        writer.blob(content)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        filterID = try reader.string()
        content = Array(try reader.blob())
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            guard try decider.rows.filterCount(userID) < decider.limits.filters else {
                return .rejected(.limitReached("This account has too many filters"))
            }
            let sealed = decider.encrypt(content, .filter(userID, filterID), key)
            let fact = FilterStored(userID: userID, filterID: filterID, sealed: sealed)
            return .append([.filterStored(fact)], .text(filterID))
        }
    }
}
