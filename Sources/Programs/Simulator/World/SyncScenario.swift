import ChangeFeeds
import Primitives
import Queries

/// The settings of the long polls in a run with conversations.
struct SyncScenario: Sendable {
    let background: BackgroundPolicy
    let bursts: BurstPolicy
    let limits: SyncWaiter.Limits
    /// The number of seconds, out of every four, in which requests wait for a thread.
    private let congestedSeconds: UInt64

    /// Draws limits that are low enough for six users to form a large room on a busy node.
    init(_ random: inout RandomStreams) {
        background = BackgroundPolicy(
            smallRoomMax: random.one(of: [3, 6]),
            wakesPerSecond: random.one(of: [0, 10, 100])
        )
        bursts = BurstPolicy(subscribersMax: random.one(of: [1, 6]))
        limits = SyncWaiter.Limits(pauseMilliseconds: random.one(of: [0, 25]))
        congestedSeconds = random.one(of: [0, 1, 4])
    }

    func hasQueuedRequests(at now: WallTime) -> Bool {
        now.milliseconds / 1_000 % 4 < congestedSeconds
    }
}
