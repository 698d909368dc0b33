import KeyFiles
import Testing

/// Tests of the protection of process memory.
@Suite("Process memory")
struct ProcessMemoryTests {
    @Test("Core dumps can be disabled for the process")
    func dumps() { #expect(ProcessMemory.forbidDumps()) }
}
