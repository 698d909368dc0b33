package import KeyValue
import Synchronization
import Platform

/// The thread that lets a node's `RingLoop` take its steps: it goes on with what an earlier process
/// began, and does whatever becomes due.
package final class RingThread<Store: KeyValueStore>: Sendable {
    package typealias Step = RingLoop<Store>.Step

    private struct Followers: Sendable {
        var next: UInt64 = 1
        var bodies: [UInt64: Follower] = [:]
    }

    /// A closure read from a generic container directly would be wrapped once more at each read.
    private struct Follower: Sendable {
        let tell: @Sendable (Step) -> Void
    }

    private let loop: RingLoop<Store>
    private let failed: @Sendable (any Error) -> Void
    private let followers = Mutex(Followers())
    private let isStopping = Atomic(false)
    private let thread = HeldThread()

    /// - Parameter failed: told why a step failed; it is tried again later.
    package init(_ loop: RingLoop<Store>, failed: @escaping @Sendable (any Error) -> Void) {
        self.loop = loop
        self.failed = failed
    }

    package func start() {
        thread.start { [self] in run() }
    }

    /// Returns after the step under way, if there is one.
    package func stop() {
        isStopping.store(true, ordering: .relaxed)
        loop.close()
        thread.join()
    }

    private func run() {
        while loop.hear(until: loop.due) {
            do {
                while !isStopping.load(ordering: .relaxed), let step = try loop.advance() {
                    tell(step)
                    guard step.goesOn else { break }
                }
            } catch {
                guard !isStopping.load(ordering: .relaxed) else { return }
                failed(error)
            }
        }
    }

    private func tell(_ step: Step) {
        let bodies = followers.withLock { $0.bodies.values.map { $0 } }
        for body in bodies { body.tell(step) }
    }

    /// Calls `body` after each step until `unfollow`; it must be quick.
    package func follow(_ body: @escaping @Sendable (Step) -> Void) -> UInt64 {
        followers.withLock { all in
            let follower = all.next
            all.next += 1
            all.bodies[follower] = Follower(tell: body)
            return follower
        }
    }

    package func unfollow(_ follower: UInt64) {
        followers.withLock { $0.bodies[follower] = nil }
    }
}
