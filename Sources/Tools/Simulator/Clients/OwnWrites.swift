import MatrixModel
import Primitives

/// What somebody did and was told so: the next that their device is told has it, whichever node it asks.
struct OwnWrites {
    enum Write: Hashable, Sendable {
        case event(EventID, room: RoomID)
        case room(RoomID)
        /// Account data, by its number: the last takes the place of all before it.
        case item(UInt64)
    }

    /// Acknowledged, and not heard of since.
    private var open: Set<Write> = []
    /// Those that were when the poll began.
    private var expected: Set<Write> = []
    private(set) var asked: UInt64 = 0
    /// When events of a room were last left out: earlier ones may have been among them.
    private var cuts: [RoomID: UInt64] = [:]
    private var lastItem: UInt64 = 0

    /// - Parameter began: when it was first asked for: it may have happened at any time since.
    mutating func add(_ write: Write, began: UInt64, _ sights: [RoomID: Follower.Sight]) {
        let isKnown =
            switch write {
            case .event(let event, let room):
                sights[room]?.knows(event) == true || cuts[room] ?? 0 >= began
            case .room(let room): sights[room] != nil
            case .item(let number): lastItem >= number
            }
        if !isKnown { open.insert(write) }
    }

    mutating func ask(at moment: UInt64) {
        expected = open
        asked = moment
    }

    mutating func hear(_ answer: JSONView, at moment: UInt64) {
        if let joined = answer["rooms"]?["join"] {
            for member in joined.members {
                let room = RoomID(trusted: member.key)
                open.remove(.room(room))
                guard let timeline = member.value["timeline"] else { continue }
                if timeline["limited"]?.bool == true {
                    cuts[room] = moment
                    open = open.filter { $0.room != room }
                }
                guard let events = timeline["events"] else { continue }
                for event in events.elements {
                    guard let id = event["event_id"]?.string else { continue }
                    open.remove(.event(EventID(trusted: id), room: room))
                }
            }
        }
        guard let items = answer["account_data"]?["events"] else { return }
        for item in items.elements where item["type"]?.string == "sim.item" {
            guard let number = item["content"]?["value"]?.integer else { continue }
            lastItem = max(lastItem, UInt64(number))
        }
        open = open.filter { [lastItem] in
            if case .item(let number) = $0 { number > lastItem } else { true }
        }
    }

    /// What an answer should have had and did not.
    var missing: Set<Write> { expected.intersection(open) }
}

extension OwnWrites.Write {
    fileprivate var room: RoomID? {
        if case .event(_, let room) = self { room } else { nil }
    }
}
