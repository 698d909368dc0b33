import MatrixModel
import Testing

/// Tests the recognised room versions and the features of each version.
@Suite("Room versions")
struct RoomVersionTests {
    @Test("Room versions 3 to 12 are recognised and all other identifiers are unknown")
    func identifiers() {
        #expect(RoomVersion.allCases.map(\.identifier) == (3...12).map(String.init))
        for version in RoomVersion.allCases {
            #expect(RoomVersion(rawValue: version.rawValue) == version)
        }
        for old in ["1", "2"] { #expect(RoomVersion(rawValue: old)?.isCreatable == false) }
        for unknown in ["0", "13", "", "012", "v12", "3.0", "org.matrix.msc1234"] {
            #expect(RoomVersion(rawValue: unknown) == nil)
        }
    }

    /// The version that introduced each change, transcribed from the room version specifications.
    static let changes: [(String, from: Int, @Sendable (RoomVersion) -> Bool)] = [
        ("URL-safe event IDs", 4, { $0.eventIDsAreURLSafe }),
        ("canonical JSON", 6, { $0.enforcesCanonicalJSON }),
        ("aliases are state like any other", 6, { !$0.aliasesBelongToServers }),
        ("guarded notification levels", 6, { $0.guardsNotificationLevels }),
        ("knocking", 7, { $0.hasKnocking }),
        ("restricted joins", 8, { $0.hasRestrictedJoins }),
        ("knock_restricted", 10, { $0.hasRestrictedKnocking }),
        ("power levels are integers", 10, { !$0.allowsStringPowerLevels }),
        ("no creator in the create event", 11, { !$0.createNamesCreator }),
        ("redacts in the content", 11, { $0.redactsIsInContent }),
        ("a redaction spares the create event", 11, { $0.redactionSparesCreate }),
        ("room IDs are hashes", 12, { $0.roomIDIsCreateHash }),
        ("no create event in auth_events", 12, { !$0.authEventsNameCreate }),
        ("creators above all levels", 12, { $0.creatorsAreAboveLevels }),
        ("state resolution 2.1", 12, { $0.resolvesFromEmptyState }),
    ]

    @Test("Each room version feature applies from the version that introduced it onwards")
    func differences() {
        for (name, first, holds) in Self.changes {
            #expect(
                RoomVersion.allCases.filter(holds).map(\.identifier)
                    == (first...12).map(String.init),
                "\(name)"
            )
        }
    }
}
