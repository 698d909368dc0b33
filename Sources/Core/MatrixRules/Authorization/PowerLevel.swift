/// The power level that a user has or that an action requires. Event content holds integers within
/// ±(2^53−1), so the extremes of `Int` are available as special values.
package struct PowerLevel: Hashable, Comparable, Sendable, ExpressibleByIntegerLiteral {
    package let raw: Int

    @inlinable package init(_ raw: Int) { self.raw = raw }
    @inlinable package init(integerLiteral raw: Int) { self.raw = raw }

    /// The level of a room creator from room version 12. It exceeds every number and equals itself,
    /// so no creator can remove another.
    package static let infinite = PowerLevel(.max)

    @inlinable package static func < (a: PowerLevel, b: PowerLevel) -> Bool { a.raw < b.raw }
}

extension PowerLevel: CustomStringConvertible {
    package var description: String { self == .infinite ? "infinite" : String(raw) }
}
