import MatrixModel
import Primitives

/// A read-your-writes tracker. An acknowledged write must appear in the user's next `/sync`
/// response from any node. With local reads, another node has one second to receive the write.
struct OwnWrites {
    enum Write: Hashable, Sendable {
        case event(EventID, room: RoomID)
        case room(RoomID)
        /// An account data item, identified by its number. Each item replaces all earlier ones.
        case accountData(UInt64)
    }

    /// The node that acknowledged a write, and the time at which it did.
    struct Origin {
        var node: Int
        var time: UInt64
    }

    private var origins: [Write: Origin] = [:]
    /// The writes that were acknowledged but have not yet appeared in a response.
    private var unseen: Set<Write> = []
    /// The writes that were unseen when the current poll began.
    private var expected: Set<Write> = []
    private(set) var pollStart: UInt64 = 0
    /// The time of each room's last limited timeline, which may have omitted earlier events.
    private var gapTimes: [RoomID: UInt64] = [:]
    private var lastItem: UInt64 = 0

    /// Records an acknowledged write.
    ///
    /// - Parameter began: The time of the first attempt. The write may have taken effect at any
    ///   time since.
    mutating func add(
        _ write: Write,
        began: UInt64,
        origin: Origin,
        _ timelines: [RoomID: SimulatedSyncClient.ReceivedTimeline]
    ) {
        let isKnown =
            switch write {
            case .event(let event, let room):
                timelines[room]?.knows(event) == true || gapTimes[room] ?? 0 >= began
            case .room(let room): timelines[room] != nil
            case .accountData(let number): lastItem >= number
            }
        guard !isKnown else { return }
        unseen.insert(write)
        origins[write] = origin
    }

    /// Stops expecting the acknowledged writes, but remembers what has been received.
    mutating func forgetUnseen() { unseen = [] }

    mutating func beginPoll(at time: UInt64) {
        expected = unseen
        pollStart = time
    }

    mutating func receive(_ response: JSONView, at time: UInt64) {
        if let joined = response["rooms"]?["join"] {
            for member in joined.members {
                let room = RoomID(trusted: member.key)
                unseen.remove(.room(room))
                guard let timeline = member.value["timeline"] else { continue }
                if timeline["limited"]?.bool == true {
                    gapTimes[room] = time
                    unseen = unseen.filter { $0.room != room }
                }
                guard let events = timeline["events"] else { continue }
                for event in events.elements {
                    guard let id = event["event_id"]?.string else { continue }
                    unseen.remove(.event(EventID(trusted: id), room: room))
                }
            }
        }
        guard let items = response["account_data"]?["events"] else { return }
        for item in items.elements where item["type"]?.string == "sim.item" {
            guard let number = item["content"]?["value"]?.integer else { continue }
            lastItem = max(lastItem, UInt64(number))
        }
        unseen = unseen.filter { [lastItem] in
            if case .accountData(let number) = $0 { number > lastItem } else { true }
        }
    }

    /// The writes that the last response should have contained but did not.
    var missing: Set<Write> { expected.intersection(unseen) }

    /// Returns whether the last poll had to contain a write even as a local read on `node`.
    func isDueLocally(_ write: Write, at node: Int) -> Bool {
        guard let origin = origins[write] else { return true }
        return origin.node == node || origin.time + LocalReadHistory.stalenessMax <= pollStart
    }
}

extension OwnWrites.Write {
    fileprivate var room: RoomID? {
        if case .event(_, let room) = self { room } else { nil }
    }
}
