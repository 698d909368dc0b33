package import Primitives

/// The record of a login's refreshes, which reveals that two clients continue the login in
/// parallel.
///
/// Each refresh token names its parent, the token that was exchanged for it. Clients that share
/// their token storage exchange either the same token again or one of its children. Any other token
/// is a *switch* to a second chain of tokens, and two chains keep causing switches.
package struct RefreshHistory: Sendable, Hashable {
    /// The generation of the refresh token that was exchanged last.
    package var exchanged: UInt64 = 0
    /// The time of the first switch in the latest series of switches, or `.zero` if there was none.
    package var firstSwitchAt = WallTime.zero
    /// The latest used generation at the time of the last switch.
    package var lastSwitch: UInt64 = 0

    /// The number of refreshes without a switch after which the other chain's token is obsolete.
    private static let refreshesToEndSeries: UInt32 = 3

    package init() {}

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

    func encode(into writer: inout ByteWriter) {
        writer.varint(exchanged)
        writer.varint(firstSwitchAt)
        writer.varint(lastSwitch)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        exchanged = try reader.varint()
        firstSwitchAt = try reader.wallTime()
        lastSwitch = try reader.varint()
    }
}

/// A refresh token that a client exchanges for new tokens.
package struct RefreshExchange: Sendable, Hashable {
    package var generation: UInt64
    /// The generation of the token that was exchanged for this token, or 0 for the first token.
    package var parent: UInt64

    package init(generation: UInt64, parent: UInt64) {
        self.generation = generation
        self.parent = parent
    }

    fileprivate func latest(and used: UInt64) -> UInt64 {
        RefreshGeneration.isLater(generation, than: used) ? generation : used
    }
}
