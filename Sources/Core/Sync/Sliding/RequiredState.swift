package import MatrixModel
import Primitives

/// Which of a room's state a client wants beside its timeline: pairs of event type and state key, as sliding
/// sync has them (MSC4186). `*` stands for any of either, `$ME` for the reader, and `$LAZY` for the members whom
/// the timeline's events are about.
package struct RequiredState: Hashable, Sendable {
    /// What is wanted of one type.
    package struct Entry: Hashable, Sendable {
        /// `*` for any.
        package let type: String
        /// Sorted, each once. Empty where all are wanted.
        package let stateKeys: [String]

        package var wantsAll: Bool { stateKeys.isEmpty }

        /// By bytes: who wants the same is told the same, and state goes by bytes.
        package static func == (a: Entry, b: Entry) -> Bool {
            a.type.sameBytes(as: b.type)
                && a.stateKeys.elementsEqual(b.stateKeys) { $0.sameBytes(as: $1) }
        }

        func wants(_ stateKey: String, by user: String) -> Bool {
            wantsAll
                || stateKeys.contains {
                    $0 == stateKey || $0 == RequiredState.me && stateKey == user
                }
        }
    }

    /// By type, each once.
    package let entries: [Entry]
    package let isLazy: Bool

    package static let any = "*"
    package static let me = "$ME"
    private static let lazy = "$LAZY"
    static let pairsMax = 200

    package static let nothing = RequiredState([])
    /// Enough to learn that one is out.
    package static let ownMember = RequiredState([("m.room.member", me)])

    package init(_ pairs: [(type: String, stateKey: String)]) {
        var keys: [String: Set<String>] = [:]
        var isLazy = false
        for (type, stateKey) in pairs {
            if stateKey == Self.lazy {
                isLazy = isLazy || type == "m.room.member" || type == Self.any
            } else {
                keys[type, default: []].insert(stateKey)
            }
        }
        self.isLazy = isLazy
        entries = keys.sorted { $0.key < $1.key }.map { type, keys in
            Entry(type: type, stateKeys: keys.contains(Self.any) ? [] : keys.sorted())
        }
    }

    /// What is wanted by the one or the other.
    package func union(_ other: RequiredState) -> RequiredState {
        self == other ? self : RequiredState(pairs + other.pairs)
    }

    private var pairs: [(type: String, stateKey: String)] {
        var pairs: [(type: String, stateKey: String)] = []
        if isLazy { pairs.append(("m.room.member", Self.lazy)) }
        for entry in entries {
            if entry.wantsAll { pairs.append((entry.type, Self.any)) }
            for stateKey in entry.stateKeys { pairs.append((entry.type, stateKey)) }
        }
        return pairs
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
        entries.contains {
            ($0.type == type || $0.type == Self.any) && $0.wants(stateKey, by: user)
        }
    }

    /// Whoever was told this lacks nothing of the other.
    package func covers(_ other: RequiredState) -> Bool {
        guard isLazy || !other.isLazy else { return false }
        return other.entries.allSatisfy { wanted in
            entries.contains { known in
                (known.type == wanted.type || known.type == Self.any)
                    && (known.wantsAll
                        || !wanted.wantsAll
                            && wanted.stateKeys.allSatisfy(known.stateKeys.contains))
            }
        }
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
                throw .badJSON("required_state must hold pairs of event type and state key")
            }
            guard texts.allSatisfy({ $0.utf8.count <= 255 }) else {
                throw .badJSON("Event types and state keys have at most 255 bytes")
            }
            pairs.append((texts[0], texts[1]))
        }
        guard view.isArray, pairs.count <= Self.pairsMax else {
            throw .badJSON("required_state must be a list of at most \(Self.pairsMax) pairs")
        }
        self.init(pairs)
    }
}
