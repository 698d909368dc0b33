package import Homeserver
import Primitives
import Synchronization

/// A helper that deletes to-device messages after a device has acknowledged them by syncing with a
/// later token. Reading the messages does not delete them.
package final class ToDeviceCleaner: Sendable {
    package typealias DeleteMessages =
        @Sendable (AcknowledgeToDevice, _ done: @escaping @Sendable () -> Void) -> Void

    private let delete: DeleteMessages
    /// The devices with a pending deletion. Until it is decided, every pass finds the same messages
    /// again.
    private let inFlight = Mutex<Set<Requester>>([])

    init(_ delete: @escaping DeleteMessages) { self.delete = delete }

    func remove(_ positions: [StreamPosition], of device: Requester) {
        guard !positions.isEmpty, inFlight.withLock({ $0.insert(device).inserted }) else { return }
        let places = positions.map {
            ToDevicePosition(deviceID: device.deviceID, position: $0)
        }
        delete(AcknowledgeToDevice(userID: device.userID, positions: places)) { [self] in
            inFlight.withLock { _ = $0.remove(device) }
        }
    }
}
