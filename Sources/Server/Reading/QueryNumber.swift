package import MatrixModel

/// A number that stands in a request's query under this name; nil where there is none.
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
