package import Primitives

extension RefreshHistory {
    /// The number of refreshes without a switch after which the other chain's token is obsolete.
    private static let refreshesToEndSeries: UInt32 = 3

    package func isSwitch(_ token: RefreshExchange) -> Bool {
        token.generation != exchanged && token.parent != exchanged
    }

    /// Returns the time since which two chains have been in use, or nil if `token` does not
    /// continue a series of switches.
    package func parallelSince(_ token: RefreshExchange, latestUsed used: UInt64) -> WallTime? {
        let distance = RefreshGeneration.distance(from: lastSwitch, to: token.latest(and: used))
        let isSameSeries = firstSwitchAt != .zero && distance < Self.refreshesToEndSeries
        return isSwitch(token) && isSameSeries ? firstSwitchAt : nil
    }

    package mutating func record(_ token: RefreshExchange, latestUsed used: UInt64, now: WallTime) {
        if isSwitch(token) {
            firstSwitchAt = parallelSince(token, latestUsed: used) ?? now
            lastSwitch = token.latest(and: used)
        }
        exchanged = token.generation
    }
}

extension RefreshExchange {
    fileprivate func latest(and used: UInt64) -> UInt64 {
        RefreshGeneration.isLater(generation, than: used) ? generation : used
    }
}
