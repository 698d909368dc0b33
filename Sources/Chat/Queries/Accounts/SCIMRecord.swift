import Encryption
package import Homeserver
package import MatrixModel
import Primitives
import Projections

/// The decrypted SCIM record of an account. The initial values stand for a missing record.
package struct SCIMRecord: Sendable {
    package let userID: UserID
    package var revision: UInt64 = 0
    package var state = SCIMUserRow.State.absent
    package var attributes: JSONValue = [:]
}

extension ReadView {
    /// Returns the SCIM record of a user, who need not exist.
    package func scimRecord(of user: UserID) throws -> SCIMRecord {
        let rows = home(of: user)
        var record = SCIMRecord(userID: user)
        guard let row = try rows[rows.keys.scimUser(user)] else { return record }
        (record.revision, record.state) = (row.revision, row.state)
        if let bytes = try decryptor.decrypt(row.ciphertext, for: .scimUser(user)) {
            record.attributes = try JSONValue(parsing: bytes)
        }
        return record
    }

    /// Returns an account, if it is a SCIM resource.
    package func scimAccount(_ user: UserID) throws -> AccountView? {
        let rows = home(of: user)
        return try rows[rows.keys.scimUser(user)]?.state == .present ? account(user) : nil
    }

    /// Returns the users who are SCIM resources, in a stable order. Throws if a partition is out of
    /// service, because its users must not appear to be deleted.
    package func scimUsers() throws -> [UserID] {
        var found: [UserID] = []
        for partition in store.accountPartitions {
            let rows = reader(partition)
            try rows.rows(rows.keys.scimUsers) { key, row in
                if row.state == .present, let user = key.last(as: UserID.self) {
                    found.append(user)
                }
                return true
            }
        }
        return found
    }

    /// Returns a group, if it comes from SCIM.
    package func scimGroup(_ id: UserGroupID) throws -> UserGroupRow? {
        try reader(.control).scimGroup(id)
    }
}
