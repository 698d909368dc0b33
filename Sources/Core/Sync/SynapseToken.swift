/// A position that a client received from Synapse before an import.
///
/// The forms are `s41`, `t17-41` with a topological depth, and `m41~2.45` with the positions of
/// several writers. Other streams can follow after `_`. A sliding sync position has a prefix `N/`.
package struct SynapseToken: Sendable {
    /// The stream position of the last event that precedes the token.
    package let order: UInt64

    /// Returns nil if the text has none of these forms.
    package init?(_ text: String) {
        guard text.utf8.count <= 4_096, let token = text.split(separator: "/").last else {
            return nil
        }
        let position = token.dropFirst().prefix { $0 != "_" }
        let numbers: [Substring]
        switch token.first {
        case "s": numbers = [position]
        case "t": numbers = [position.drop(while: \.isNumber).dropFirst()]
        // With the latest position, a client that scrolls back receives duplicates but has no gap.
        case "m":
            numbers = position.split(separator: "~").compactMap { $0.split(separator: ".").last }
        default: return nil
        }
        let orders = numbers.compactMap { Int64($0) }
        guard orders.count == numbers.count, let latest = orders.max() else { return nil }
        order = UInt64(clamping: latest)
    }
}
