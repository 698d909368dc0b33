package import MatrixModel
import Synchronization

/// Wakes waiting syncs when a user's presence changes.
extension ChangeFeed {
    /// Wakes the waiting syncs of these users after a presence change, which does not appear in any
    /// log.
    package func notify(_ userIDs: [UserID]) {
        guard !userIDs.isEmpty else { return }
        let wakes = state.withLock { state -> [Wake] in
            var woken: [Wake] = []
            for userID in userIDs {
                guard let id = state.subscriptionIDs[userID] else { continue }
                state.notify(subscription: id, &woken)
            }
            return woken
        }
        deliver(wakes)
    }
}
