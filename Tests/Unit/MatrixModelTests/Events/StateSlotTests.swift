import MatrixModel
import Testing

/// Tests that state slots compare the type and the state key separately and byte by byte.
@Suite("State slots")
struct StateSlotTests {
    @Test("Canonically equivalent state keys are different state slots")
    func bytes() {
        let composed = StateSlot("t", "\u{E9}")
        let decomposed = StateSlot("t", "e\u{301}")
        #expect(composed != decomposed)
        #expect(Set([composed, decomposed, composed]).count == 2)
    }

    @Test("State slots compare the type and the state key separately")
    func boundary() {
        #expect(StateSlot("ab", "c") != StateSlot("a", "bc"))
        #expect(StateSlot("a") == StateSlot("a", ""))
        #expect(
            [StateSlot("b", "a"), StateSlot("a", "z"), StateSlot("a", "b")].sorted()
                == [StateSlot("a", "b"), StateSlot("a", "z"), StateSlot("b", "a")]
        )
    }
}
