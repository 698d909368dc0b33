import Egress
import MatrixModel
import Homeserver
import Primitives
import Reading

/// What a client asked for with `POST /pushers/set`, as it is kept.
struct PusherWish: Sendable {
    let app: String
    let pushKey: String
    let url: EgressURL
    /// What the gateway is given back with each push: all the client said but the URL.
    let data: JSONValue
    /// The client wants no more than IDs, whatever the server would tell.
    let wantsIDsOnly: Bool

    /// Nil for what is no pusher over HTTP.
    /// - Parameter content: The body of the request.
    init?(_ content: JSONValue) {
        guard content["kind"]?.string == "http", let app = content["app_id"]?.string,
            let pushKey = content["pushkey"]?.string, var data = content["data"],
            let url = data["url"]?.string.flatMap({ EgressURL($0) })
        else { return nil }
        self.app = app
        self.pushKey = pushKey
        self.url = url
        data["url"] = nil
        self.data = data
        wantsIDsOnly = data["format"]?.string == "event_id_only"
    }
}

/// One pusher at work: what waits for its gateway, and how that answers.
struct Pusher {
    /// More than that nobody reads on a phone: the oldest go.
    static let pendingMax = 100

    let id: PusherID
    /// Tells it from the one that had its place before.
    let serial: UInt64
    let wish: PusherWish
    let setAt: WallTime
    /// In the order of each partition.
    private(set) var pending: [PushNotice] = []
    /// The last event of each partition that was queued, or told before.
    private(set) var queued: [PartitionID: StreamPosition]
    /// The number that the app shows, as far as it is known.
    var badge: Int?
    /// It may show another one than it should.
    var mayHaveOtherBadge = false
    var isBusy = false
    private(set) var failures = 0

    init(
        _ id: PusherID,
        serial: UInt64,
        _ wish: PusherWish,
        setAt: WallTime,
        pushed: [PartitionID: StreamPosition]
    ) {
        self.id = id
        self.serial = serial
        self.wish = wish
        self.setAt = setAt
        queued = pushed
    }

    mutating func queue(_ notice: PushNotice) {
        guard notice.position > queued[notice.partition] ?? .zero else { return }
        queued[notice.partition] = notice.position
        pending.append(notice)
        if pending.count > Self.pendingMax { pending.removeFirst() }
    }

    /// The next to be told. What is no news any more is passed over, and so is what is too old, but for the newest.
    mutating func next(
        since time: WallTime,
        isNews: (PushNotice) -> Bool
    ) -> PushNotice? {
        while let first = pending.first {
            let isTooOld = first.timestamp < time && pending.count > 1
            if !isTooOld, isNews(first) { return first }
            pending.removeFirst()
        }
        return nil
    }

    mutating func told(_ notice: PushNotice?, badge: Int) {
        self.badge = badge
        failures = 0
        if let notice { pending.removeAll { $0.eventID == notice.eventID } }
    }

    /// How long to wait before the next try, in milliseconds.
    mutating func failed() -> Int {
        failures += 1
        return min(600_000, 1_000 << min(failures - 1, 10))
    }
}

extension PusherWish {
    /// The body of `POST /_matrix/push/v1/notify`.
    func notification(
        _ notice: PushNotice?,
        badge: Int,
        setAt: WallTime,
        details: PushDetails?
    ) -> [UInt8] {
        var device: JSONValue = [
            "app_id": .string(app), "pushkey": .string(pushKey),
            "pushkey_ts": .integer(Int64(clamping: setAt.milliseconds / 1_000)), "data": data,
        ]
        var told: JSONValue = ["counts": ["unread": .integer(Int64(badge))]]
        if let notice {
            let isUrgent =
                notice.highlights || notice.type == "m.room.encrypted"
                || notice.tweaks.contains { $0.key == "sound" }
            told["event_id"] = .string(notice.eventID.raw)
            told["room_id"] = .string(notice.roomID.raw)
            told["prio"] = .string(isUrgent ? "high" : "low")
            if let details, !wantsIDsOnly {
                device["tweaks"] = .object(notice.tweaks)
                told["type"] = .string(notice.type.raw)
                told["sender"] = .string(notice.sender.raw)
                told["sender_display_name"] = details.senderName.map { .string($0) }
                told["room_name"] = details.roomName.map { .string($0) }
                told["user_is_target"] = notice.isInvitation ? true : nil
                told["content"] = try? JSONValue(parsing: details.content, limits: .stored)
            }
        }
        told["devices"] = [device]
        let body: JSONValue = ["notification": told]
        return body.serialized()
    }
}
