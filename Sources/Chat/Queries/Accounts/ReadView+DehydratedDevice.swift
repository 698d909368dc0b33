import Homeserver
package import MatrixModel
package import Primitives
import Projections
package import Sync

/// Reads a user's dehydrated device and its to-device messages.
extension ReadView {
    /// Returns the user's dehydrated device and the data with which a client rehydrates it.
    package func dehydratedDevice(
        of userID: UserID
    ) throws(MatrixError) -> (id: DeviceID, data: [UInt8])? {
        try mappingErrors {
            guard let row = try home(of: userID).dehydratedDevice(of: userID),
                let data = try decryptor.decrypt(row.sealedData, for: .dehydratedDevice(userID))
            else { return nil }
            return (row.deviceID, data)
        }
    }

    /// Returns the to-device messages after `position`, up to the limits of one sync, and the
    /// position of the last one.
    package func messages(
        to deviceID: DeviceID,
        of userID: UserID,
        after position: StreamPosition
    ) throws(MatrixError) -> (messages: [DeviceSection.Message], last: StreamPosition) {
        try mappingErrors {
            var found: [DeviceSection.Message] = []
            var last = position
            var bytes = 0
            try home(of: userID).toDevice(userID, deviceID) { place, row in
                guard place > position else { return true }
                guard found.count < SyncFetch.messagesMax, bytes < SyncFetch.messageBytesMax else {
                    return false
                }
                last = place
                bytes += row.sealed.count
                if let content = try decryptor.decrypt(row.sealed, for: .toDevice(userID, row.type))
                {
                    found.append(
                        DeviceSection.Message(sender: row.sender, type: row.type, content: content)
                    )
                }
                return true
            }
            return (found, last)
        }
    }
}
