import Homeserver
package import MatrixModel
package import Primitives
import Projections
package import Sync

extension ReadView {
    /// The device that nobody holds, with what wakes it up.
    package func dehydratedDevice(
        of userID: UserID
    ) throws(MatrixError) -> (id: DeviceID, data: [UInt8])? {
        try answering {
            guard let row = try home(of: userID).dehydratedDevice(of: userID),
                let data = try opener.open(row.sealedData, for: .dehydratedDevice(userID))
            else { return nil }
            return (row.deviceID, data)
        }
    }

    /// What waits for a device behind a position, as many as a sync tells, and where the last one is.
    package func messages(
        to deviceID: DeviceID,
        of userID: UserID,
        after position: StreamPosition
    ) throws(MatrixError) -> (messages: [DeviceSection.Message], last: StreamPosition) {
        try answering {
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
                if let content = try opener.open(row.sealed, for: .toDevice(userID, row.type)) {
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
