package import MatrixModel
import Primitives

/// Which of a room's state a client wants beside its timeline: pairs of event type and state key, as sliding
/// sync has them (MSC4186). `*` stands for any of either, `$ME` for the reader, and `$LAZY` for the members whom
/// the timeline's events are about.
package struct RequiredState: Hashable, Sendable {
    /// What is wanted of one type.
    package struct Entry: Sendable {
        /// `*` for any.
        package let type: String
        /// Sorted, each once. Empty where all are wanted.
        package let stateKeys: [String]

        package var wantsAll: Bool { stateKeys.isEmpty }
    }

    /// By type, each once.
    package let entries: [Entry]
    package let isLazy: Bool
    /// The pairs of `entries` for lookups. Like room state, they are compared by bytes.
    private let slots: Set<StateSlot>

    package static let any = "*"
    package static let me = "$ME"
    private static let lazy = "$LAZY"
    static let pairsMax = 200

    package static let nothing = RequiredState([])
    /// Enough to learn that one is out.
    package static let ownMember = RequiredState([("m.room.member", me)])

    package init(_ pairs: [(type: String, stateKey: String)]) {
        var slots: Set<StateSlot> = []
        var isLazy = false
        for (type, stateKey) in pairs {
            if stateKey == Self.lazy {
                isLazy = isLazy || type == "m.room.member" || type == Self.any
            } else {
                slots.insert(StateSlot(type, stateKey))
            }
        }
        self.init(slots, isLazy: isLazy)
    }

    /// Creates the state that any of `states` requires, in a single pass.
    package init(unionOf states: [RequiredState]) {
        if let first = states.first, states.dropFirst().allSatisfy({ $0 == first }) {
            self = first
        } else {
            self.init(Set(states.flatMap(\.slots)), isLazy: states.contains { $0.isLazy })
        }
    }

    private init(_ all: Set<StateSlot>, isLazy: Bool) {
        self.isLazy = isLazy
        slots = all.filter { $0.key == Self.any || !all.contains(StateSlot($0.type, Self.any)) }
        var entries: [Entry] = []
        var rest = slots.sorted()[...]
        while let first = rest.first {
            let keys = rest.prefix { $0.type.sameBytes(as: first.type) }.map(\.key)
            entries.append(Entry(type: first.type, stateKeys: first.key == Self.any ? [] : keys))
            rest = rest.dropFirst(keys.count)
        }
        self.entries = entries
    }

    package static func == (a: RequiredState, b: RequiredState) -> Bool {
        a.isLazy == b.isLazy && a.slots == b.slots
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(isLazy)
        hasher.combine(slots)
    }

    /// Some state key is wanted of every type.
    package var hasAnyType: Bool { entries.first { $0.type == Self.any } != nil }

    /// Whether a change of this state is to be told. Who loads members lazily hears of all who come and go: they
    /// encrypt to them.
    package func wants(_ type: String, _ stateKey: String, by user: String) -> Bool {
        isLazy && type == "m.room.member" || names(type, stateKey, by: user)
    }

    /// Whether it is wanted whatever the timeline holds.
    package func names(_ type: String, _ stateKey: String, by user: String) -> Bool {
        matches(type, stateKey) || stateKey.sameBytes(as: user) && matches(type, Self.me)
    }

    /// Whoever was told this lacks nothing of the other.
    package func covers(_ other: RequiredState) -> Bool {
        (isLazy || !other.isLazy) && other.slots.allSatisfy { matches($0.type, $0.key) }
    }

    /// Returns whether the pair is required, either literally or through a wildcard.
    private func matches(_ type: String, _ stateKey: String) -> Bool {
        slots.contains(StateSlot(type, stateKey)) || slots.contains(StateSlot(type, Self.any))
            || slots.contains(StateSlot(Self.any, stateKey))
            || slots.contains(StateSlot(Self.any, Self.any))
    }

    /// The same for whoever wants the same.
    package var text: String {
        var text = isLazy ? "\u{1}" : ""
        for entry in entries {
            text += entry.type
            for stateKey in entry.stateKeys { text += "\u{2}" + stateKey }
            text += "\u{3}"
        }
        return text
    }
}

extension RequiredState {
    /// - Parameter view: `[[type, state key], …]`; nil for nothing.
    package init(parsing view: JSONView?) throws(MatrixError) {
        guard let view else {
            self = .nothing
            return
        }
        var pairs: [(type: String, stateKey: String)] = []
        for pair in view.elements {
            guard let texts = pair.strings, texts.count == 2 else {
                throw .badJSON(
                    "Each entry of required_state must be a pair of event type and state key"
                )
            }
            guard texts.allSatisfy({ $0.utf8.count <= 255 }) else {
                throw .badJSON("Event types and state keys must not be longer than 255 bytes")
            }
            pairs.append((texts[0], texts[1]))
        }
        guard view.isArray, pairs.count <= Self.pairsMax else {
            throw .badJSON("required_state must be a list of at most \(Self.pairsMax) pairs")
        }
        self.init(pairs)
    }
}
