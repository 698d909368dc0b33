import Sync
import Testing

@Suite("Positions of Synapse")
struct SynapseTokenTests {
    @Test(
        "Every form yields the position in the event stream",
        arguments: ["s41", "s41_7_0_1", "t17-41", "t17-41_7_0", "m39~2.41~3.40_7", "5/s41_7_0"]
    )
    func forms(_ text: String) { #expect(SynapseToken(text)?.order == 41) }

    @Test("A position among backfilled events precedes all others")
    func negative() { #expect(SynapseToken("t3--12_0")?.order == 0) }

    @Test(
        "Other text is no position",
        arguments: ["", "s", "m", "t17", "p3.41", "s4x", "s99999999999999999999"]
    )
    func invalid(_ text: String) { #expect(SynapseToken(text) == nil) }
}
