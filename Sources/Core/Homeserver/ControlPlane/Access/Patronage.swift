package import MatrixModel
package import Primitives

/// In whose hands an account may be: its patrons', and theirs.
package struct Patronage: Sendable {
    private let holder: RoleHolder
    package private(set) var hands: Set<UserID> = []

    package init(of holder: RoleHolder, rows: (UserID) throws -> RoleRow) rethrows {
        self.holder = holder
        var open = holder.row.patrons
        while let next = open.popLast() {
            if hands.insert(next).inserted { open += try rows(next).patrons }
        }
    }

    /// Why two accounts may be one person's; nil where they count as two people.
    package func doubt(about other: Patronage, now: WallTime) -> String? {
        let (one, two) = (holder, other.holder)
        guard one.userID != two.userID else {
            return "the approver and the requester are the same account"
        }
        for (client, patron) in [(self, two.userID), (other, one.userID)]
        where client.hands.contains(patron) {
            return "\(client.holder.userID) was provisioned by \(patron)"
        }
        // Who makes two accounts for it gains nothing over waiting.
        let latest = max(one.row.patronizedAt, two.row.patronizedAt)
        if let both = hands.intersection(other.hands).min(),
            now < latest.adding(milliseconds: ErasureRow.waitMilliseconds)
        {
            return
                "both accounts were provisioned by \(both), one of them in the last 24 hours"
        }
        let providers = Set([one.row.provider, two.row.provider])
        guard providers.count == 1 || providers.contains("") else {
            return """
                the two roles come from different identity providers, so one user could own both \
                accounts
                """
        }
        return nil
    }
}
