import MatrixModel
import Primitives
import Projections

extension UploadKeys {
    /// The average number of uploaded one-time keys between two reads of all of a device's names.
    private static let keysPerScan: UInt8 = 64

    /// Returns the stored rows of the uploaded names, and sometimes of all names, so that the
    /// oldest can be forgotten.
    ///
    /// A device replaces each claimed key at once, and has hundreds of names. The choice is random,
    /// so that a client cannot avoid it.
    func knownNames(in decider: inout Decider) throws -> [ByteString: OneTimeKeyNameRow] {
        guard !oneTime.isEmpty else { return [:] }
        let rows = decider.rows
        if decider.random.bytes(1)[0] % Self.keysPerScan < oneTime.count {
            let all = try rows.named(
                rows.keys.oneTimeKeyNames(userID, deviceID),
                as: ByteString.self
            )
            return Dictionary(all.map { ($0.name, $0.row) }) { $1 }
        }
        var known: [ByteString: OneTimeKeyNameRow] = [:]
        for key in oneTime {
            known[key.name] = try rows[rows.keys.oneTimeKeyName(userID, deviceID, key.name)]
        }
        return known
    }
}
