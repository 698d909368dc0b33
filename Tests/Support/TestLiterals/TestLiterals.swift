package import MatrixModel
package import Primitives

// These conformances let tests write identifiers and times as literals. Production code does not
// have them, so it must parse its input. A literal is not validated, and `UserID("…")` counts as a
// literal wherever this module is imported.

/// A conformance that lets tests write a user ID as an unvalidated string literal.
extension UserID: ExpressibleByStringInterpolation {
    package init(stringLiteral text: String) { self.init(trusted: text) }
}

extension RoomID: ExpressibleByStringInterpolation {
    package init(stringLiteral text: String) { self.init(trusted: text) }
}

extension EventID: ExpressibleByStringInterpolation {
    package init(stringLiteral text: String) { self.init(trusted: text) }
}

extension DeviceID: ExpressibleByStringInterpolation {
    package init(stringLiteral text: String) { self.init(trusted: text) }
}

extension RoomAlias: ExpressibleByStringInterpolation {
    package init(stringLiteral text: String) { self.init(trusted: text) }
}

extension WallTime: ExpressibleByIntegerLiteral {
    package init(integerLiteral milliseconds: UInt64) { self.init(milliseconds: milliseconds) }
}

/// A conformance for tests without regional accounts, in which the hash locates every account.
extension UserID: HashPartitioned {}
