import AdminProtocol
import Dispatch
import MultiRaft
import NodeRuntime
import Primitives
import RocksKeyValue
import Synchronization

extension AdminCommands {
    /// How long an answer waits until a key is unrecoverable. The work goes on without it.
    private static var finalSeconds: Int { 60 }

    /// Runs `body`, which destroys a key, and says how far that is.
    func followingErasure<Value>(
        _ progress: (AdminValue) -> Void,
        _ body: () throws(AdminFailure) -> Value
    ) throws(AdminFailure) -> (Value, Erasure) {
        let moved = DispatchSemaphore(value: 0)
        let steps = Mutex<[RingLoop<RocksKeyValueStore>.Step]>([])
        let follower = rings.thread.follow { step in
            steps.withLock { $0.append(step) }
            moved.signal()
        }
        defer { rings.thread.unfollow(follower) }
        let result = try body()
        // Somebody else may have recorded it: this node's rows have to hold it before they are
        // asked.
        try waiting { [node] in try await node.readBarrier([.keys]) }
        progress(["erasure": "destroyed"])
        let deadline = DispatchTime.now() + .seconds(Self.finalSeconds)
        while true {
            let erasure = try reading { try rings.erasure() }
            guard !erasure.isFinal, moved.wait(timeout: deadline) == .success else {
                return (result, erasure)
            }
            let next = steps.withLock { $0.isEmpty ? nil : $0.removeFirst() }
            if let next, let value = value(of: next) { progress(value) }
        }
    }

    /// Returns the progress line for a step of the erasure, or nil if the step is not reported.
    private func value(of step: RingLoop<RocksKeyValueStore>.Step) -> AdminValue? {
        switch step {
        case .nothing, .epochsTaken, .leaderAwaited, .membersAwaited, .ringsDestroyed: nil
        case .epochBegun: "Created a new wrap key"
        case .epochAwaited, .ringAwaited: "Waiting for the other nodes to store the wrap key"
        case .epochInUse: "Activated the new wrap key"
        case .restated(let through, let end):
            .string("Re-encrypted \(through) of \(Int64(end) - 1) keys")
        case .logTrimmed: "Removed the old keys from the log"
        case .filesRewritten: "Rewrote the files that contained the old keys"
        case .epochsDropped: "Destroyed the old wrap keys"
        }
    }
}
