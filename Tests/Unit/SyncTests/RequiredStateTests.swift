import MatrixModel
import Primitives
import Sync
import TestLiterals
import Testing

/// Tests the matching, coverage and union of the required state of sliding sync requests.
@Suite("Required state")
struct RequiredStateTests {
    private typealias Pair = (ByteString, ByteString)

    @Test("A pair matches literally, through a wildcard or through $ME")
    func names() {
        let state = RequiredState([("a", "1"), ("b", "*"), ("*", "2"), ("c", "$ME")])
        for (type, key) in [("a", "1"), ("b", "9"), ("z", "2"), ("c", "@me:t")] as [Pair] {
            #expect(state.names(type, key, by: "@me:t"))
        }
        for (type, key) in [("a", "9"), ("a", "*"), ("*", "1"), ("c", "@you:t"), ("a", "@me:t")]
            as [Pair]
        {
            #expect(!state.names(type, key, by: "@me:t"))
        }
        #expect(RequiredState([("*", "*")]).names("z", "9", by: "@me:t"))
    }

    @Test("A state covers another only if it includes every pair and lazy loading")
    func covers() {
        let state = RequiredState([("a", "1"), ("a", "3"), ("b", "*"), ("*", "2")])
        #expect(state.covers(RequiredState([("a", "3"), ("b", "9"), ("z", "2")])))
        #expect(state.covers(state) && state.covers(.nothing))
        for pair in [("a", "*"), ("a", "9"), ("*", "1"), ("m.room.member", "$LAZY")] as [Pair] {
            #expect(!state.covers(RequiredState([pair])))
        }
    }

    @Test("A union is sorted, and a wildcard replaces the other keys of its type")
    func union() {
        let union = RequiredState(unionOf: [
            RequiredState([("b", "1"), ("a", "2")]),
            RequiredState([("b", "*"), ("m.room.member", "$LAZY")]),
            RequiredState([("a", "1"), ("a", "2")]),
        ])
        #expect(union.entries.map(\.type) == ["a", "b"])
        #expect(union.entries.map(\.stateKeys) == [["1", "2"], []])
        #expect(union == RequiredState([("a", "1"), ("a", "2"), ("b", "*"), ("*", "$LAZY")]))
    }

    @Test("Different pairs have different digests, wherever their strings are split")
    func digests() {
        let states: [[Pair]] = [
            [("a", "1"), ("a", "2")], [("a", "1\u{2}2")], [("a", "12")], [("a1", "2")], [],
            [("m.room.member", "$LAZY")],
        ]
        let digests = states.map { RequiredState($0.map { (type: $0.0, stateKey: $0.1) }).digest }
        #expect(Set(digests).count == states.count)
    }

    @Test("Canonically equivalent state keys are different keys, as they are in room state")
    func bytes() {
        #expect(!RequiredState([("a", "\u{E9}")]).names("a", "e\u{301}", by: "@me:t"))
    }
}
