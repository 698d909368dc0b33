import MatrixModel
package import Primitives

extension StoreFilter {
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
