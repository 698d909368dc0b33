package import MatrixModel
package import Primitives

/// The `required_state` of sliding sync (MSC4186): the pairs of event type and state key that a
/// client requests in addition to the timeline.
///
/// `*` matches any type or key, `$ME` is the requesting user, and `$LAZY` selects the members that
/// the timeline's events involve.
package struct RequiredState: Hashable, Sendable {
    /// The requested state keys of one event type.
    package struct Entry: Sendable {
        /// The event type, or `*` for any type.
        package let type: ByteString
        /// The state keys, sorted and unique. Empty if all keys are requested.
        package let stateKeys: [ByteString]

        package var wantsAll: Bool { stateKeys.isEmpty }
    }

    private struct Pair: Hashable {
        let type: ByteString
        let key: ByteString
    }

    /// One entry for each type, sorted by type.
    package let entries: [Entry]
    package let isLazy: Bool
    /// The pairs of `entries`, as a set for lookups.
    private let slots: Set<Pair>

    package static let any: ByteString = "*"
    package static let me: ByteString = "$ME"
    private static let lazy: ByteString = "$LAZY"
    static let pairsMax = 200

    package static let nothing = RequiredState([])
    /// Only the user's own member event, which is enough to show that the user has left.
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

    /// Whether any pair has a wildcard type.
    package var hasAnyType: Bool { entries.first { $0.type == Self.any } != nil }

    /// Returns whether a change to this state must be sent. Clients that lazy-load members receive
    /// all membership changes, because they encrypt for those members.
    package func wants(_ type: ByteString, _ stateKey: ByteString, by user: UserID) -> Bool {
        isLazy && type == "m.room.member" || names(type, stateKey, by: user)
    }

    /// Returns whether this state is requested regardless of the timeline's contents.
    package func names(_ type: ByteString, _ stateKey: ByteString, by user: UserID) -> Bool {
        matches(type, stateKey) || stateKey == ByteString(user) && matches(type, Self.me)
    }

    /// Returns whether this includes all state that `other` requests.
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

    /// A digest that identifies this value in position tokens.
    package var digest: UInt64 {
        var writer = ByteWriter()
        writer.u8(isLazy ? 1 : 0)
        for entry in entries {
            writer.string(entry.type)
            writer.strings(entry.stateKeys)
        }
        return shortDigest(writer.bytes)
    }
}

/// Returns the first 8 bytes of the SHA-256 hash, as a big-endian number.
func shortDigest(_ bytes: [UInt8]) -> UInt64 {
    sha256(bytes).prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
}

extension RequiredState {
    /// - Parameter view: `[[type, state key], …]`, or nil to request no state.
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
