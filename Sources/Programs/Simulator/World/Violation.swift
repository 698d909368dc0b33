/// A violated invariant, which is what a simulation run searches for.
package struct Violation: Error, CustomStringConvertible {
    /// A short name of the invariant. It is the same however the invariant is violated.
    package let invariant: String
    package let details: String

    init(_ invariant: String, _ details: String) {
        self.invariant = invariant
        self.details = details
    }

    package var description: String { "\(invariant): \(details)" }
}
