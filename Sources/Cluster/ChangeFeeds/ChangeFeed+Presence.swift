package import MatrixModel
import Synchronization

extension ChangeFeed {
    /// Has the syncs of these people look again: somebody's presence changed, which is in no log.
    package func ring(_ userIDs: [UserID]) {
        guard !userIDs.isEmpty else { return }
        let wakes = state.withLock { state -> [Wake] in
            var woken: [Wake] = []
            for userID in userIDs {
                guard let id = state.subscriptionIDs[userID] else { continue }
                state.ring(subscription: id, &woken)
            }
            return woken
        }
        deliver(wakes)
    }
}
