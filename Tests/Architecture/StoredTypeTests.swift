import Foundation
import Testing

/// Checks the steps for a new table, row, fact or command that the compiler cannot enforce.
@Suite("Stored types")
struct StoredTypeTests {
    /// The rows that no test in `HomeserverTests` names. Do not add to this list.
    private static let untestedRows: Set = [
        "BackupDrillRow", "BackupPlanRow", "HoldGraceRow", "RelationTargetsRow", "RestorationRow",
        "TestMarkerRow",
    ]

    /// The facts whose ciphertext the simulator does not check. Do not add to this list.
    private static let uncheckedFacts: Set = [
        "DehydratedDeviceSet", "DelayedEventDue", "DeviceRenamed", "MediaStored",
        "ProfileUpdateRequested", "PusherSet", "ToDeviceSent",
    ]

    /// Returns the name and the text of each type that conforms to a protocol matching `pattern`.
    private func types(conformingTo pattern: String) throws -> [(name: String, text: String)] {
        let declarations = try SourceTree.words(
            #"(?ms)^(?:package )?(?:struct|enum|extension) (\w+:[^{]*\b(?:\#(pattern))\b.*?)^\}"#,
            in: ["Core/Homeserver", "Store/Projections"].flatMap(SourceTree.swiftFiles)
        )
        try #require(!declarations.isEmpty)
        return declarations.map { (String($0.prefix { $0 != ":" }), $0) }
    }

    /// Returns the text of a format page and of the page that describes the audit log's formats.
    private func pages(_ name: String) throws -> String {
        try [name, "Audit"].map { try SourceTree.read("../Specs/Formats/\($0).md") }
            .joined()
    }

    @Test("Keyspace.md or Audit.md lists every table with its number")
    func tables() throws {
        let text = try pages("Keyspace")
        let cases = try SourceTree.words(
            #"case (\w+ = \w+)"#,
            in: ["Store/Projections/Keyspace/Tables.swift"]
        )
        let missing = cases.filter {
            let (name, number) = ($0.prefix { $0 != " " }, $0.suffix(2))
            return !text.contains("\(number)` | `\(name)` |")
                && !text.contains("`\(number)` \(name) |")
        }
        #expect(missing == ["testMarker = 0xFC"])
    }

    @Test("Commands.md or Audit.md lists every command with its kind")
    func commands() throws {
        let text = try pages("Commands")
        let missing = try types(conformingTo: #"\w*Command|CommandPayload"#).filter { command in
            let kind = command.text.firstMatch(of: #/var kind: UInt8 \{ (\d+)/#)?.output.1 ?? "?"
            return !text.contains("| \(kind) | `\(command.name)` |")
        }
        #expect(missing.map(\.name) == ["SetTestMarker"])
    }

    /// The check compares names, so it cannot detect a test that lacks golden bytes.
    @Test("Every row type has a test")
    func rows() throws {
        let files = SourceTree.swiftFiles(under: "../Tests/Unit/HomeserverTests")
        let tested = try SourceTree.words(#"\b([A-Z]\w+)"#, in: files)
        let untested = try Set(types(conformingTo: "Row").map(\.name)).subtracting(tested)
        #expect(untested.symmetricDifference(Self.untestedRows) == [], "see GoldenRowTests.swift")
    }

    /// The check compares names, so it cannot detect ciphertext inside a field of another type.
    @Test("Every fact with a field for ciphertext declares encryptedItems")
    func ciphertext() throws {
        let unchecked = try types(conformingTo: "FactPayload|PartitionMessage").filter {
            $0.text.contains(#/(?:var|let) (?:sealed|encrypted|ciphertext)\w*:/#)
                && !$0.text.contains("var encryptedItems")
        }
        #expect(Self.uncheckedFacts.symmetricDifference(unchecked.map(\.name)) == [])
    }
}
