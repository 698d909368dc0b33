import MatrixModel
import Primitives

/// The end-to-end encryption traffic that a device has received: to-device messages and device list
/// changes.
///
/// Nothing is really encrypted, because only the server's delivery and deletion are under test.
struct E2EEInbox {
    /// The numbers of the received messages, by sender. They increase, because each client runs one
    /// operation at a time.
    private(set) var messages: [UserID: [UInt64]] = [:]
    private(set) var messageCount = 0
    /// The time at which the device last queried each user's keys.
    private var keyQueryTimes: [UserID: UInt64] = [:]
    /// The time of the initial sync, at which the device queried the keys of all users.
    private var initialSyncTime: UInt64 = 0

    /// Processes a `/sync` response.
    ///
    /// - Parameter isFirst: Whether this is the initial sync, after which a client queries all keys
    ///   without being notified.
    mutating func receive(
        _ response: JSONView,
        isFirst: Bool,
        at time: UInt64
    ) throws(Violation) {
        if isFirst { initialSyncTime = time }
        let changed = response["device_lists"]?["changed"]?.elements.compactMap { $0.string }
        for user in changed ?? [] { keyQueryTimes[UserID(trusted: user)] = time }
        let events = response["to_device"]?["events"]?.elements.map { $0 }
        for event in events ?? [] {
            guard let sender = event["sender"]?.string.map(UserID.init(trusted:)),
                let number = event["content"]?["number"]?.integer.map({ UInt64($0) })
            else { continue }
            if let last = messages[sender]?.last, last >= number {
                throw Violation(
                    "to-device messages arrive once and in order",
                    "to-device message \(number) from \(sender) arrived after message \(last)"
                )
            }
            messages[sender, default: []].append(number)
            messageCount += 1
        }
    }

    func lastKeyQuery(at user: UserID) -> UInt64 { max(initialSyncTime, keyQueryTimes[user] ?? 0) }
}
