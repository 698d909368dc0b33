/// In whose hands an account may be: its patrons', and theirs.
package struct Patronage: Sendable {
    private let holder: RoleHolder
    package private(set) var hands: Set<String> = []

    package init(of holder: RoleHolder, rows: (String) throws -> RoleRow) rethrows {
        self.holder = holder
        var open = holder.row.patrons
        while let next = open.popLast() {
            if hands.insert(next).inserted { open += try rows(next).patrons }
        }
    }

    /// Why two accounts may be one person's; nil where they count as two people.
    package func doubt(about other: Patronage, now: UInt64) -> String? {
        let (one, two) = (holder, other.holder)
        guard one.userID != two.userID else { return "it is the same account" }
        for (client, patron) in [(self, two.userID), (other, one.userID)]
        where client.hands.contains(patron) {
            return "\(client.holder.userID) has its role, or a way in, from \(patron)"
        }
        // Who makes two accounts for it gains nothing over waiting.
        let latest = max(one.row.patronizedAt, two.row.patronizedAt)
        if let both = hands.intersection(other.hands).min(),
            now < latest + ErasureRow.waitMilliseconds
        {
            return
                "both have their role, or a way in, from \(both), one of them for less than a day"
        }
        let providers = Set([one.row.provider, two.row.provider])
        guard providers.count == 1 || providers.contains("") else {
            return "their roles are from two providers, and one person may be known to both"
        }
        return nil
    }
}
