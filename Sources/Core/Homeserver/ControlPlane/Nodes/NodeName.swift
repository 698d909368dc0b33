package import Primitives

/// What people call a node: by its name, or by its number.
package enum NodeName {
    package static let bytesMax = 63

    /// A name of digits alone would pass for another node's number.
    package static func isValid(_ name: String) -> Bool {
        let letters = name.utf8
        return (1...bytesMax).contains(letters.count) && !letters.allSatisfy(isDigit)
            && letters.allSatisfy { letter in
                UInt8(ascii: "a")...UInt8(ascii: "z") ~= letter || isDigit(letter)
                    || letter == UInt8(ascii: ".") || letter == UInt8(ascii: "-")
            }
    }

    private static func isDigit(_ letter: UInt8) -> Bool {
        UInt8(ascii: "0")...UInt8(ascii: "9") ~= letter
    }

    /// Whom somebody means. There may be names of digits from before they were refused: they come first.
    package static func find(
        _ text: String,
        among nodes: [(id: NodeID, name: String)]
    ) -> NodeID? {
        (nodes.first { $0.name == text } ?? nodes.first { "\($0.id)" == text })?.id
    }
}
