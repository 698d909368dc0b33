package import MatrixModel

/// Parses the integer query parameter `name`, which must be at least `least`. Returns nil if it is
/// missing or empty.
package func queryNumber(
    _ text: String?,
    _ name: String,
    from least: Int = 0
) throws(MatrixError) -> Int? {
    guard let text, !text.isEmpty else { return nil }
    guard let number = Int(text), number >= least else {
        throw .invalidParam("\(name) must be an integer of at least \(least)")
    }
    return number
}
