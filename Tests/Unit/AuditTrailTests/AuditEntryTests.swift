import AdminProtocol
import AuditLog
import AuditTrail
import Encryption
import MatrixModel
import Primitives
import Testing

/// Tests the encoding, encryption, syslog format and paginated search of audit entries.
@Suite("Audit entries")
struct AuditEntryTests {
    private func key(_ id: UInt64) -> SecretKey {
        SecretKey([UInt8](repeating: UInt8(id), count: 32))
    }

    private func part(_ details: [AuditDetail], _ kind: SealedPart.Kind) -> SealedPart {
        let salt = [UInt8](repeating: 3, count: 16)
        return .sealing(
            details,
            as: kind,
            month: (1, key(1)),
            user: (2, key(2)),
            generation: nil,
            salt: salt
        )
    }

    @Test("An audit entry matches its golden bytes and decrypts only with both keys")
    func encryption() throws {
        let entry = AuditEntry(
            time: WallTime(milliseconds: 5),
            action: "user.lock",
            outcome: "succeeded",
            details: [AuditDetail("after", "locked")],
            sealed: [part([AuditDetail("subject", "@a:t")], .subject)]
        )
        let golden = """
            {"version":1,"time":5,"action":"user.lock","outcome":"succeeded","details":{"after":"locked"},\
            "encrypted":{"subject":"AAAAAAAAAAEDAwMDAwMDAwMDAwMDAwMDwjdEf41uDn+O39GWqjNYlIajGDQF\
            Ytxy80g1QywkvLOtJ+7h2cGVdtos0emoCfdjX5bi4S/lpiFGf/b0Bp9JgithRCUdq1Sx"}}
            """
        #expect(String(decoding: entry.encoded, as: UTF8.self) == golden)
        #expect(AuditEntry(entry.encoded) == entry)
        for erasedKey in 0...2 as ClosedRange<UInt64> {
            let opened = entry.decryptedDetails(
                with: entry.entryKeys { $0 == erasedKey ? nil : key($0) }
            )
            #expect(opened.first?.value == (erasedKey == 0 ? "@a:t" : AuditEntry.erased))
        }
    }

    @Test("After a key rotation, a part also needs the secret of its generation", arguments: 0...3)
    func generation(missingKey: Int) {
        let part = SealedPart.sealing(
            [AuditDetail("subject", "@a:t")],
            as: .subject,
            month: (1, key(1)),
            user: (2, key(2)),
            generation: (3, key(3)),
            salt: [UInt8](repeating: 3, count: 16)
        )
        let entryKey = part.entryKey { $0 == missingKey || $0 > 3 ? key(9) : key($0) }
        let value = entryKey.flatMap(part.open)?.first?.value
        #expect(value == (missingKey == 0 ? "@a:t" : nil))
    }

    @Test(
        "An audit entry fits into an entry bundle whatever its content",
        arguments: ["\"", "\u{1}", "𝄞"]
    )
    func size(character: String) {
        let text = String(repeating: character, count: 700)
        let many = (0..<40).map { AuditDetail("\($0)" + text, text) }
        let two = Array(many[..<2])
        let sealed = [part(two, .actor), part(two, .address), part(many, .subject)]
        let entry = AuditEntry(
            time: .distantFuture,
            action: text,
            outcome: text,
            details: many,
            sealed: sealed
        )
        #expect(entry.encoded.count <= UInt16.max)
    }

    @Test("An audit entry becomes one syslog message of printable ASCII")
    func syslog() throws {
        let hostile = "a\r\n99 <13>1 \u{1B}[2J\u{0}\u{85}\u{202E}\"] 𝄞é"
        let entry = AuditEntry(
            time: .zero,
            action: hostile,
            outcome: "failed",
            details: [.init("x", hostile)]
        )
        let frame = SyslogFormat(host: "t").frame(
            DecryptedAuditEntry(entry.encoded, at: 6) { _ in nil }
        )
        #expect(frame.allSatisfy { (0x20..<0x7F).contains($0) })
        let words = String(decoding: frame, as: UTF8.self).split(separator: " ", maxSplits: 9)
        #expect(Int(words[0]) == frame.count - words[0].count - 1)
        #expect(words[1] == "<108>1" && words[8] == "sequenceId=\"7\"]")
        let logged = try #require(try JSONValue(adminText: String(words[9]))["x"]?.string)
        #expect(logged.hasPrefix("a\u{FFFD}\u{FFFD}99") && logged.hasSuffix("\u{FFFD}\"] 𝄞é"))
    }

    @Test("A paginated search returns each audit entry exactly once")
    func search() throws {
        var (before, found): (Int64?, [Int64]) = (10_000, [])
        while before != nil {
            let search = try AuditQuery(
                AuditListRequest(action: "user", before: before, count: 37)
            )
            let page = search.run(in: 0..<700) { range in
                range.map { index in
                    let action = index % 3 == 0 ? "user.lock" : "users"
                    let entry = AuditEntry(time: .zero, action: action, outcome: "succeeded")
                    return DecryptedAuditEntry(entry.encoded, at: index) { _ in nil }
                }
            }
            found = page.entries.map(\.number) + found
            before = page.nextBefore
        }
        #expect(found == Array(stride(from: 1, through: 700, by: 3)))
    }
}
