import Homeserver
import MatrixModel
import Partitions
import Primitives
import TestLiterals
import Testing

/// Tests of the wire format of forwarded commands, as specified in
/// `Specs/Formats/Commands.md`.
@Suite("Forwarded commands")
struct ForwardingTests {
    private func bytes(_ hex: String) -> [UInt8] {
        hexadecimalBytes(hex)!
    }

    private static let requests: [(ForwardedRequest, String)] = [
        (
            ForwardedRequest(
                partition: PartitionID(7),
                clock: HybridTimestamp(0x0102_0304_0506_0708),
                .command(
                    Command(
                        id: CommandID(high: 1, low: 2),
                        resultLifetime: Command.clientLifetime,
                        action: .removeAlias(RemoveAlias(alias: "#n:t"))
                    )
                )
            ),
            "0100070102030405060708" + "01" + "010000000000000001000000000000000280b89929"
                + "290104236e3a74"
        ),
        (
            ForwardedRequest(
                partition: PartitionID(7),
                clock: HybridTimestamp(9),
                .receipts(ReceiptsSet(roomID: "!r:t", receipts: []))
            ),
            "0100070000000000000009" + "02" + "010421723a7400"
        ),
    ]

    @Test(
        "A forwarded request encodes its partition and gateway clock to the golden bytes",
        arguments: requests
    )
    func request(request: ForwardedRequest, golden: String) throws {
        #expect(hexadecimal(request.encoded) == golden)
        #expect(try ForwardedRequest(bytes(golden)[...]) == request)
    }

    private static let outcomes: [(CommandOutcome, String)] = [
        (
            .completed(.event("$e"), LogIndex(5)),
            "0100000000000000090100000000000000050401022465"
        ),
        (
            .rejected(.limitExceeded(retryAfterMilliseconds: 5)),
            "01000000000000000902104d5f4c494d49545f455843454544454401ad11546f6f206d616e7920"
                + "7265717565737473147b2272657472795f61667465725f6d73223a357d"
        ),
        (.rejected(.forbidden("No")), "010000000000000009020b4d5f464f5242494444454e0193024e6f00"),
        (.unavailable("why"), "0100000000000000090303776879"),
        (.outcomeUnknown, "01000000000000000904"),
    ]

    @Test("A forwarded outcome matches its golden bytes", arguments: outcomes)
    func outcome(outcome: CommandOutcome, golden: String) throws {
        let response = ForwardedOutcome(clock: HybridTimestamp(9), outcome: outcome)
        #expect(hexadecimal(response.encoded) == golden)
        #expect(try ForwardedOutcome(bytes(golden)[...]) == response)
    }

    @Test("An unknown error code from a newer node keeps its HTTP status")
    func newerCode() throws {
        let code = "M_NOT_INVENTED_YET"
        var writer = ByteWriter()
        writer.raw(bytes("01000000000000000902"))
        writer.string(code)
        writer.u16(403)
        writer.string("No")
        writer.blob([UInt8]())
        let response = try ForwardedOutcome(writer.bytes[...])
        #expect(response.outcome == .rejected(MatrixError(.unknown, "No", status: 403)))
    }

    @Test("Decoding mutated requests and outcomes never crashes")
    func garbage() {
        var generator = SeededGenerator(seed: 5)
        let outcomes = Self.outcomes.map { bytes($0.1) }
        for _ in 0..<20_000 {
            var request = Self.requests[Int(generator.next() % 2)].0.encoded
            request[Int(generator.next() % UInt64(request.count))] =
                UInt8(truncatingIfNeeded: generator.next())
            _ = try? ForwardedRequest(request[...])
            _ = try? ForwardedRequest(request[..<Int(generator.next() % UInt64(request.count))])
            var response = outcomes[Int(generator.next() % UInt64(outcomes.count))]
            response[Int(generator.next() % UInt64(response.count))] =
                UInt8(truncatingIfNeeded: generator.next())
            _ = try? ForwardedOutcome(response[...])
        }
    }
}
