package import MatrixModel
package import Primitives
import Synchronization

/// An in-memory table of the time and address of each device's last request. It provides hints for
/// the user's device list and is lost on restart.
package final class LastSeen: Sendable {
    /// The time and source address of a device's request.
    package struct Activity: Sendable, Hashable {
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

    private let activities = Mutex<[Device: Activity]>([:])
    private let devicesMax: Int

    package init(devicesMax: Int = 100_000) { self.devicesMax = devicesMax }

    /// Records a request, at most once a minute per device. `address` is evaluated only if the
    /// request is recorded.
    package func record(
        _ session: Session,
        time: WallTime,
        address: @autoclosure () -> String
    ) {
        let device = Device(user: session.userID, device: session.deviceID)
        activities.withLock { activities in
            if let last = activities[device], last.time.adding(milliseconds: 60_000) > time {
                return
            }
            if activities.count >= devicesMax { activities.removeAll() }
            activities[device] = Activity(time: time, address: address())
        }
    }

    /// Returns the users with a request at or after `time`. A device's time can be up to a minute
    /// older than its last request. The cost is linear in the number of devices.
    package func users(since time: WallTime) -> Set<UserID> {
        Set(activities.withLock { $0 }.lazy.filter { $0.value.time >= time }.map(\.key.user))
    }

    package subscript(_ user: UserID, _ device: DeviceID) -> Activity? {
        activities.withLock { $0[Device(user: user, device: device)] }
    }
}
