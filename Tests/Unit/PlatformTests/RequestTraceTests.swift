import Platform
import Primitives
import Testing

@Suite("Request traces")
struct RequestTraceTests {
    private func time(_ milliseconds: UInt64) -> MonotonicTime {
        MonotonicTime(milliseconds: milliseconds)
    }

    @Test("A request is slow after one second in stages other than waiting")
    func threshold() {
        let trace = RequestTrace(at: .zero)
        trace.enter(.wait, at: time(400))
        trace.enter(.queue, at: time(30_400))
        #expect(!trace.durations(at: time(30_999)).isSlow)
        let durations = trace.durations(at: time(31_000))
        #expect(durations.isSlow)
        #expect(durations.description == "queue:600,handler:400,wait:30000")
    }

    @Test("Overlapping spans count once, and the interrupted stage continues after them")
    func spans() {
        let trace = RequestTrace(at: .zero)
        trace.enter(.admission, at: .zero)
        RequestTrace.current.withValue(trace) {
            let first = RequestTrace.beginSpan(.commit, at: time(1))
            let second = RequestTrace.beginSpan(.commit, at: time(2))
            first?.endSpan(at: time(10))
            second?.endSpan(at: time(51))
        }
        #expect(trace.durations(at: time(53)).description == "admission:3,commit:50")
    }

    @Test("Request IDs differ and have a fixed length")
    func identifiers() {
        let ids = Set((0..<1_000).map { _ in RequestID().description })
        #expect(ids.count == 1_000 && ids.allSatisfy { $0.count == 15 })
    }
}
