import Homeserver
import MatrixModel
import Primitives
import Testing

/// Tests the limits and the expiry of silences.
@Suite("Alert silences")
struct AlertSilenceTests {
    private func silence(_ target: ByteString, for milliseconds: UInt64) -> Command.Action {
        .silenceAlert(SilenceAlert(AlertKey(.nodeDown, target), milliseconds: milliseconds))
    }

    @Test("A silence that is too long, too many silences and an unknown silence are rejected")
    func limits() throws {
        var leader = try Leader(seed: 1, of: .control)
        let longest = AlertSilences.millisecondsMax
        #expect(try leader.run(silence("a", for: longest + 1)).rejection != nil)
        #expect(try leader.run(silence("a", for: 0)).rejection != nil)
        for number in 0..<AlertSilences.countMax {
            #expect(try leader.run(silence("\(number)", for: longest)).rejection == nil)
        }
        #expect(try leader.run(silence("a", for: longest)).rejection != nil)
        #expect(try leader.run(silence("0", for: 0)).rejection == nil)
        #expect(try leader.run(silence("a", for: longest)).rejection == nil)
    }

    @Test("A change deletes the silences that have expired")
    func expiry() throws {
        var leader = try Leader(seed: 1, of: .control)
        // The leader's clock advances by one second with each command.
        _ = try leader.run(silence("a", for: 500))
        _ = try leader.run(silence("b", for: 500))
        #expect(try Array(leader.reader.alertSilences().ends.keys) == [AlertKey(.nodeDown, "b")])
    }
}
