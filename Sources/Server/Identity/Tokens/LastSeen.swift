package import MatrixModel
package import Primitives
import Synchronization

/// When and from where each device was last heard of. In memory only: a hint for the person who
/// looks through their devices, gone with a restart.
package final class LastSeen: Sendable {
    package struct Sighting: Sendable, Hashable {
        package let time: WallTime
        package let address: String
        package init(time: WallTime, address: String) {
            self.time = time
            self.address = address
        }
    }

    private struct Device: Hashable, Sendable {
        let user: UserID
        let device: DeviceID
    }

    private let sightings = Mutex<[Device: Sighting]>([:])
    private let devicesMax: Int

    package init(devicesMax: Int = 100_000) { self.devicesMax = devicesMax }

    /// `address` is asked for only when it is kept: once a minute for each device.
    package func note(
        _ session: Session,
        time: WallTime,
        address: @autoclosure () -> String
    ) {
        let device = Device(user: session.userID, device: session.deviceID)
        sightings.withLock { sightings in
            if let last = sightings[device], last.time.adding(milliseconds: 60_000) > time {
                return
            }
            if sightings.count >= devicesMax { sightings.removeAll() }
            sightings[device] = Sighting(time: time, address: address())
        }
    }

    package subscript(_ user: UserID, _ device: DeviceID) -> Sighting? {
        sightings.withLock { $0[Device(user: user, device: device)] }
    }
}
