import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the golden bytes of facts, entry bodies and command results, and their decoding errors.
@Suite("Golden facts")
struct GoldenFactTests {
    private func encode(_ fact: Fact) -> [UInt8] {
        var writer = ByteWriter()
        fact.encode(into: &writer)
        return writer.bytes
    }

    @Test("A fact encodes to and decodes from its golden bytes", arguments: GoldenFact.all)
    func roundTrip(golden: GoldenFact) throws {
        #expect(hexadecimal(encode(golden.fact)) == golden.hex)
        var reader = ByteReader(bytes(golden.hex))
        #expect(try Fact(from: &reader) == golden.fact)
        try reader.expectEnd()
    }

    /// The round trip of the golden bytes then fails for a case without a decoder.
    @Test("Every case of Fact has golden bytes")
    func cases() throws {
        let golden = GoldenFact.all.map { "\(type(of: $0.fact.payload))" }
        #expect(try declaredTypes("fact").subtracting(["TestMarkerSet"]) == Set(golden))
    }

    @Test("Every decodable fact kind has golden bytes")
    func complete() {
        let golden = Set(GoldenFact.all.map { bytes($0.hex)[0] })
        // Decoding an empty body shows whether a kind with this number exists.
        let known = releaseKinds.filter { kind in
            var reader = ByteReader([kind, 1])
            do {
                _ = try Fact(from: &reader)
                return true
            } catch {
                if case .unknownKind = error as? DecodeError { return false }
                return true
            }
        }
        #expect(golden.sorted() == known)
        #expect(Set(GoldenFact.all.map { $0.description }).count == known.count)
    }

    @Test("Decoding rejects a fact with an unknown version", arguments: GoldenFact.all)
    func versions(golden: GoldenFact) {
        var other = bytes(golden.hex)
        other[1] += 1
        var reader = ByteReader(other)
        #expect(throws: DecodeError.unknownVersion(UInt64(other[1]))) {
            try Fact(from: &reader)
        }
    }

    @Test("Decoding rejects every truncated fact", arguments: GoldenFact.all)
    func short(golden: GoldenFact) {
        let whole = bytes(golden.hex)
        for count in 0..<whole.count {
            var reader = ByteReader(Array(whole[..<count]))
            #expect(throws: DecodeError.self) { try Fact(from: &reader) }
        }
    }

    @Test("An entry body consists of a version, a count and the concatenated facts")
    func entry() throws {
        let removed = Fact.aliasRemoved(AliasRemoved(alias: "#n:t"))
        let forgotten = Fact.roomForgotten(RoomForgotten(userID: "@a:t", roomID: "!r:t"))
        let golden = "0102340104236e3a7428010440613a740421723a74"
        #expect(hexadecimal(EntryBody.encode([removed, forgotten])) == golden)
        #expect(try EntryBody.decode(bytes(golden)[...]) == [removed, forgotten])
    }

    @Test(
        "A command result encodes to and decodes from its golden bytes",
        arguments: [
            (CommandResult.done, "00"), (.event("$e"), "01022465"),
            (.room("!r:t"), "020421723a74"), (.device("DEV"), "0303444556"), (.text("x"), "040178"),
            (.batch([.done, nil, .text("x")]), "050301000003040178"),
        ]
    )
    func results(result: CommandResult, golden: String) throws {
        #expect(hexadecimal(result.encoded) == golden)
        #expect(try CommandResult(bytes(golden)) == result)
    }
}

/// The kinds of facts and commands that a release may use. Kind 254 belongs to the test-only level.
let releaseKinds = (UInt8.min...UInt8.max).filter { $0 != 254 }
