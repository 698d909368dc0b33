import Encryption
package import Homeserver
import MatrixModel
import Primitives
import Projections

extension ReadView {
    /// Returns the waiting and failed emails of all partitions that are in service.
    package func queuedEmails() throws -> [QueuedEmail] {
        try served.filter(store.accountPartitions.contains).flatMap {
            try reader($0).queuedEmails()
        }
    }

    /// Decrypts a waiting email. Returns nil if it has been removed or its user is deactivated.
    package func plaintext(ofEmail id: QueuedEmailID) throws -> [UInt8]? {
        let rows = home(of: id.userID)
        guard try account(id.userID)?.isDeactivated != true,
            let row = try rows[rows.keys.queuedEmail(id)]
        else { return nil }
        return try decryptor.decrypt(row.ciphertext, for: .queuedEmail(id))
    }
}
