package import MatrixModel
package import Primitives

/// Which of a room's state a client wants beside its timeline: pairs of event type and state key, as sliding
/// sync has them (MSC4186). `*` stands for any of either, `$ME` for the reader, and `$LAZY` for the members whom
/// the timeline's events are about.
package struct RequiredState: Hashable, Sendable {
    /// What is wanted of one type.
    package struct Entry: Sendable {
        /// `*` for any.
        package let type: ByteString
        /// Sorted, each once. Empty where all are wanted.
        package let stateKeys: [ByteString]

        package var wantsAll: Bool { stateKeys.isEmpty }
    }

    private struct Pair: Hashable {
        let type: ByteString
        let key: ByteString
    }

    /// By type, each once.
    package let entries: [Entry]
    package let isLazy: Bool
    /// The pairs of `entries` for lookups.
    private let slots: Set<Pair>

    package static let any: ByteString = "*"
    package static let me: ByteString = "$ME"
    private static let lazy: ByteString = "$LAZY"
    static let pairsMax = 200

    package static let nothing = RequiredState([])
    /// Enough to learn that one is out.
    package static let ownMember = RequiredState([("m.room.member", me)])

    package init(_ pairs: [(type: ByteString, stateKey: ByteString)]) {
        var slots: Set<Pair> = []
        var isLazy = false
        for (type, stateKey) in pairs {
            if stateKey == Self.lazy {
                isLazy = isLazy || type == "m.room.member" || type == Self.any
            } else {
                slots.insert(Pair(type: type, key: stateKey))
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

    private init(_ all: Set<Pair>, isLazy: Bool) {
        self.isLazy = isLazy
        slots = all.filter {
            $0.key == Self.any || !all.contains(Pair(type: $0.type, key: Self.any))
        }
        var entries: [Entry] = []
        var rest = slots.sorted { ($0.type, $0.key) < ($1.type, $1.key) }[...]
        while let first = rest.first {
            let keys = rest.prefix { $0.type == first.type }.map(\.key)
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
    package func wants(_ type: ByteString, _ stateKey: ByteString, by user: UserID) -> Bool {
        isLazy && type == "m.room.member" || names(type, stateKey, by: user)
    }

    /// Whether it is wanted whatever the timeline holds.
    package func names(_ type: ByteString, _ stateKey: ByteString, by user: UserID) -> Bool {
        matches(type, stateKey) || stateKey == ByteString(user) && matches(type, Self.me)
    }

    /// Whoever was told this lacks nothing of the other.
    package func covers(_ other: RequiredState) -> Bool {
        (isLazy || !other.isLazy) && other.slots.allSatisfy { matches($0.type, $0.key) }
    }

    /// Returns whether the pair is required, either literally or through a wildcard.
    private func matches(_ type: ByteString, _ stateKey: ByteString) -> Bool {
        slots.contains(Pair(type: type, key: stateKey))
            || slots.contains(Pair(type: type, key: Self.any))
            || slots.contains(Pair(type: Self.any, key: stateKey))
            || slots.contains(Pair(type: Self.any, key: Self.any))
    }

    /// The same for whoever wants the same.
    package var text: String {
        var text = isLazy ? "\u{1}" : ""
        for entry in entries {
            text += entry.type.raw
            for stateKey in entry.stateKeys { text += "\u{2}" + stateKey.raw }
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
        var pairs: [(type: ByteString, stateKey: ByteString)] = []
        for pair in view.elements {
            guard let texts = pair.strings, texts.count == 2 else {
                throw .badJSON(
                    "Each entry of required_state must be a pair of event type and state key"
                )
            }
            guard texts.allSatisfy({ $0.utf8.count <= 255 }) else {
                throw .badJSON("Event types and state keys must not be longer than 255 bytes")
            }
            pairs.append((ByteString(texts[0]), ByteString(texts[1])))
        }
        guard view.isArray, pairs.count <= Self.pairsMax else {
            throw .badJSON("required_state must be a list of at most \(Self.pairsMax) pairs")
        }
        self.init(pairs)
    }
}
