import BackupFormat
import Homeserver
import MultiRaft
import Partitions
import Platform
import Primitives
import Projections

/// The periodic test of whether this node could destroy the backups. Every node runs it in the
/// background, because `warbler doctor` never waits for a target.
package final class TargetProtection: Sendable {
    private static let intervalMilliseconds: UInt64 = 3_600_000
    /// The interval while a target is not known to be protected.
    private static let retryMilliseconds: UInt64 = 600_000
    private static let pending = "the test has not finished"

    private struct Test {
        /// The encrypted credentials that are tested.
        let access: [UInt8]
        var problem: String? = TargetProtection.pending
        var repeatAt = MonotonicTime.distantFuture
    }

    private let tests = Shared<[ByteString: Test]>([:])

    /// Returns the reason why a target is not known to be protected, or nil if it is.
    package func problem(of target: String) -> String? {
        guard RecoveryFile.remote(of: target) != nil else { return "it is a directory" }
        guard let test = tests.withLock({ $0[ByteString(target)] }) else { return Self.pending }
        return test.problem
    }

    /// Starts the tests that are due.
    func refresh(_ source: SnapshotSource) throws {
        for (location, plan) in try source.node.view().reader(.control).backupPlans() {
            let (name, access) = (ByteString(location), plan.access)
            let known = tests.withLock { $0[name]?.access == access ? $0[name] : nil }
            guard !access.isEmpty, (known?.repeatAt ?? .zero) <= .now,
                let target = try? source.open(location, by: plan, fence: nil)
            else { continue }
            tests.withLock {
                $0[name] = known ?? Test(access: access)
                $0[name]?.repeatAt = .distantFuture
            }
            let thread = DedicatedThread { [tests] in
                let result = Self.test(target, access: access)
                tests.withLock { if $0[name]?.access == access { $0[name] = result } }
            }
            thread.start()
            thread.detach()
        }
    }

    private static func test(_ target: BackupTarget, access: [UInt8]) -> Test {
        var test = Test(access: access)
        do { test.problem = try target.missingProtection() } catch {
            test.problem = "the storage is unreachable or does not permit the test"
        }
        let pause = test.problem == nil ? intervalMilliseconds : retryMilliseconds
        test.repeatAt = MonotonicTime.now.adding(milliseconds: pause)
        return test
    }
}
