import AdminProtocol
import Doctor
import Testing

@Suite("Health gate")
struct HealthGateTests {
    private typealias Outcome = (verdict: HealthGate.Verdict, seconds: Int)

    /// Samples a healthy node that serves 100 requests per second until the gate has a verdict.
    ///
    /// - Parameter change: Changes the sample of one second, or replaces it with its result.
    private func run(
        errors: (Int) -> Int64 = { _ in 0 },
        change: (Int, inout NodeCheckResponse) -> HealthGate.Observation? = { _, _ in nil }
    ) -> Outcome {
        var gate = HealthGate(timeoutSeconds: 200, observeSeconds: 60)
        var failed: Int64 = 0
        for second in 0..<1_000 {
            failed += errors(second)
            var sample = NodeCheckResponse(version: "1.0.0", startedAt: 1)
            sample.partitionsLed = 1
            (sample.responses, sample.serverErrors) = (Int64(second) * 100, failed)
            let observed = change(second, &sample) ?? .sample(sample)
            switch gate.record(observed, at: Double(second)) {
            case .waiting, .observing: continue
            case let verdict: return (verdict, second)
            }
        }
        return (.observing, 1_000)
    }

    private func run(changing change: (Int, inout NodeCheckResponse) -> Void) -> Outcome {
        run(change: { second, sample in
            change(second, &sample)
            return nil
        })
    }

    @Test("The observation starts once the node is ready, has caught up and leads a partition")
    func slowStart() {
        let outcome = run(change: { second, sample in
            if second < 5 { return .unreachable("no socket") }
            if second < 10 { return .refused("starting") }
            if second < 15 { sample.reasons = ["replaying"] }
            if second < 20 { sample.laggingReplicas = 3 }
            if second < 130 { sample.partitionsLed = 0 }
            return nil
        })
        #expect(outcome == (.passed, 190))
    }

    @Test("A node that never becomes healthy fails at the timeout", arguments: 0..<5)
    func timeout(problem: Int) {
        let outcome = run(changing: { _, sample in
            switch problem {
            case 0: sample.reasons = ["no_quorum"]
            case 1: sample.laggingReplicas = 1
            case 2: sample.partitionsWithoutQuorum = 1
            case 3: sample.probeError = "refused"
            default: sample.partitionsLed = 0
            }
        })
        #expect(outcome.verdict != .passed && outcome.seconds == 200)
    }

    @Test("A node that is not expected to lead passes without a leadership")
    func exempt() {
        let outcome = run(changing: { _, sample in
            (sample.partitionsLed, sample.leadershipExemption) = (0, "it is drained")
        })
        #expect(outcome == (.passed, 62))
    }

    @Test("Errors at the start and isolated errors do not fail the check")
    func tolerated() {
        #expect(run(errors: { $0 <= 2 ? 100 : 0 }) == (.passed, 62))
        #expect(run(errors: { $0 == 30 ? 60 : 0 }) == (.passed, 62))
    }

    @Test("An error rate above 1% fails at the end of the observation")
    func raisedRate() {
        let reason = "61 of 6000 client requests failed with status 500 or 503"
        #expect(run(errors: { $0 == 30 ? 61 : 0 }) == (.failed(reason), 62))
    }

    @Test("A severe error rate fails without waiting for a leadership")
    func severeRate() {
        let outcome = run(errors: { _ in 50 }) { _, sample in
            sample.partitionsLed = 0
            return nil
        }
        #expect(outcome == (.failed("250 of 500 client requests failed with status 500 or 503"), 7))
    }

    @Test("A node that serves no requests does not pass")
    func noRequests() {
        let outcome = run(changing: { _, sample in sample.responses = 0 })
        #expect(outcome.verdict == .failed("the node has served too few requests"))
    }

    @Test("A restart, an exit or a fault fails the check at once")
    func fatal() {
        let restart = run(changing: { if $0 >= 30 { $1.startedAt = 2 } })
        #expect(restart == (.failed("the node restarted"), 30))
        let exit = run(change: { second, _ in second == 30 ? .unreachable("refused") : nil })
        #expect(exit == (.failed("the node stopped responding: refused"), 30))
        let fault = StatusResponse.Fault(partition: "7", code: "E-DISK-CORRUPT", reason: "")
        let faulty = run(changing: { if $0 == 30 { $1.unavailablePartitions = [fault] } })
        #expect(faulty == (.failed("partition 7 is out of service (E-DISK-CORRUPT)"), 30))
    }

    @Test("The previous process, which is still stopping, does not count as a restart")
    func previousProcess() {
        let outcome = run(changing: { if $0 < 3 { ($1.startedAt, $1.reasons) = (0, ["draining"]) } }
        )
        #expect(outcome == (.passed, 65))
    }

    @Test("An interruption restarts the observation, and repeated interruptions fail the check")
    func interruptions() {
        #expect(run(changing: { if $0 == 30 { $1.laggingReplicas = 1 } }) == (.passed, 93))
        let flapping = run(changing: { if $0 % 30 == 0 { $1.laggingReplicas = 1 } })
        #expect(flapping == (.failed("after 210 seconds, 1 replicas have not caught up"), 210))
    }
}
