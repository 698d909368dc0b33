import Egress
import MatrixModel
import Homeserver
import Primitives
import Queries

/// The configuration of a pusher, as set with `POST /pushers/set`.
struct PusherConfiguration: Sendable {
    let app: String
    let pushKey: String
    let url: NetworkURL
    /// The client's `data` without the URL, which is passed to the gateway with each notification.
    let data: JSONValue
    /// Whether the client requested only IDs, regardless of the server's setting.
    let wantsIDsOnly: Bool

    /// Returns nil unless `content` describes an HTTP pusher.
    ///
    /// - Parameter content: The body of the request.
    init?(_ content: JSONValue) {
        guard content["kind"]?.string == "http", let app = content["app_id"]?.string,
            let pushKey = content["pushkey"]?.string, var data = content["data"],
            let url = data["url"]?.string.flatMap({ NetworkURL($0) })
        else { return nil }
        self.app = app
        self.pushKey = pushKey
        self.url = url
        data["url"] = nil
        self.data = data
        wantsIDsOnly = data["format"]?.string == "event_id_only"
    }
}

/// The delivery state of one pusher: its queued notifications, badge and retries.
struct Pusher {
    /// The maximum queue length. The oldest notifications are dropped, because users do not read
    /// more than this on a phone.
    static let pendingMax = 100

    let id: PusherID
    /// Distinguishes this pusher from an earlier one with the same ID.
    let serial: UInt64
    let configuration: PusherConfiguration
    let setAt: WallTime
    /// The queued notifications, in order within each partition.
    private(set) var pending: [PushNotification] = []
    /// The position in each partition of the last event that was queued or previously sent.
    private(set) var queued: [PartitionID: StreamPosition]
    /// The badge count that the app shows, if known.
    var badge: Int?
    /// Whether the app may show an incorrect badge count.
    var badgeMayBeStale = false
    /// Whether a higher count is sent without a notification. Usually the notification that raises
    /// the count is about to follow.
    var badgeMayRise = false
    /// Whether the pusher waits for a response, its removal or a retry.
    var isBusy = false
    /// The values of `rooms` for which a request waits in the `RequestLimiter`.
    var waitingRooms: Set<RoomID?> = []
    /// The result of the last check of the account and the session, while it is valid.
    var permission: PushPermission?
    private(set) var failures = 0

    init(
        _ id: PusherID,
        serial: UInt64,
        _ configuration: PusherConfiguration,
        setAt: WallTime,
        pushed: [PartitionID: StreamPosition]
    ) {
        self.id = id
        self.serial = serial
        self.configuration = configuration
        self.setAt = setAt
        queued = pushed
    }

    mutating func queue(_ push: PushNotification) {
        guard push.position > queued[push.partition] ?? .zero else { return }
        queued[push.partition] = push.position
        pending.append(push)
        guard pending.count > Self.pendingMax else { return }
        // A busy "mentions only" room must not displace the messages of other rooms.
        pending.remove(at: pending.firstIndex { !$0.countsAsUnread } ?? 0)
    }

    /// The rooms of the queued notifications. Nil stands for a request with only the badge count.
    var rooms: Set<RoomID?> { pending.isEmpty ? [nil] : Set(pending.map(\.roomID)) }

    /// Requires a check before the queued notifications of one room, or of all rooms, are sent.
    mutating func invalidateNotifications(in room: RoomID?) {
        for index in pending.indices where room == nil || pending[index].roomID == room {
            pending[index].isKnownUnread = false
        }
    }

    /// Returns the next notification to send. It drops those that have been read, and those that
    /// are too old unless they are the newest.
    mutating func next(
        since time: WallTime,
        isUnread: (PushNotification) -> Bool
    ) -> PushNotification? {
        while let first = pending.first {
            let isTooOld = first.receivedAt < time && pending.count > 1
            if !isTooOld, isUnread(first) { return first }
            pending.removeFirst()
        }
        return nil
    }

    /// Whether the next request may contain text that a sender chose. After repeated failures it
    /// has only IDs, so that a message on which the gateway fails cannot block the queue.
    var maySendContent: Bool { failures < 2 }

    /// Whether the app may show a count that this server sent.
    var mayShowBadge: Bool { isBusy || (badge.map { $0 > 0 } ?? !queued.isEmpty) }

    /// Returns whether a count is worth a request without a notification.
    func needsUpdate(to count: Int) -> Bool {
        badge.map { badgeMayRise ? count != $0 : count < $0 } ?? true
    }

    /// Removes a notification that the gateway has accepted or permanently refused.
    ///
    /// - Parameter badge: The count that the gateway accepted, or nil after a refusal.
    mutating func finish(_ push: PushNotification?, badge: Int?) {
        self.badge = badge ?? self.badge
        failures = 0
        if let push { pending.removeAll { $0.eventID == push.eventID } }
    }

    /// Records a failure and returns the delay before the next attempt, in milliseconds.
    ///
    /// - Parameter seconds: The delay that the gateway requested with `Retry-After`.
    mutating func failed(retryAfter seconds: Int) -> Int {
        failures += 1
        let delay = Backoff(from: 1, to: 600).delay(afterFailures: failures)
        return 1_000 * min(600, max(seconds, Int(delay)))
    }
}

extension PusherConfiguration {
    /// Returns the body of `POST /_matrix/push/v1/notify`.
    func notification(
        _ push: PushNotification?,
        badge: Int,
        setAt: WallTime,
        details: PushDetails?
    ) -> [UInt8] {
        var device: JSONValue = [
            "app_id": .string(app), "pushkey": .string(pushKey),
            "pushkey_ts": .integer(Int64(clamping: setAt.milliseconds / 1_000)), "data": data,
        ]
        var delivered: JSONValue = ["counts": ["unread": .integer(Int64(badge))]]
        if let push {
            let isUrgent =
                push.highlights || push.type == "m.room.encrypted"
                || push.tweaks.contains { $0.key == "sound" }
            delivered["event_id"] = .string(push.eventID.raw)
            delivered["room_id"] = .string(push.roomID.raw)
            delivered["prio"] = .string(isUrgent ? "high" : "low")
            if let details {
                device["tweaks"] = .object(push.tweaks)
                delivered["type"] = .string(push.type.raw)
                delivered["sender"] = .string(push.sender.raw)
                delivered["sender_display_name"] = details.senderName.map { .string($0) }
                delivered["room_name"] = details.roomName.map { .string($0) }
                delivered["room_alias"] = details.roomAlias.map { .string($0) }
                delivered["user_is_target"] = push.isInvitation ? true : nil
                delivered["content"] = try? JSONValue(parsing: details.content, limits: .stored)
            }
        }
        delivered["devices"] = [device]
        let body: JSONValue = ["notification": delivered]
        return body.serialized()
    }
}
