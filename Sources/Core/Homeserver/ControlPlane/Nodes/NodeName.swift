package import Primitives

/// Validation and lookup of node names. Administrators refer to a node by its name or by its
/// numeric ID.
package enum NodeName {
    package static let bytesMax = 63

    /// Returns whether `name` is a valid node name. A name of only digits is invalid, because it
    /// could be mistaken for another node's ID.
    package static func isValid(_ name: String) -> Bool {
        let bytes = name.utf8
        return (1...bytesMax).contains(bytes.count) && !bytes.allSatisfy(isDigit)
            && bytes.allSatisfy { byte in
                UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte || isDigit(byte)
                    || byte == UInt8(ascii: ".") || byte == UInt8(ascii: "-")
            }
    }

    private static func isDigit(_ byte: UInt8) -> Bool {
        UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
    }

    /// Returns the node with the given name or ID. Names take precedence, because earlier releases
    /// allowed names of only digits.
    package static func find(
        _ text: String,
        among nodes: [(id: NodeID, name: String)]
    ) -> NodeID? {
        (nodes.first { $0.name == text } ?? nodes.first { "\($0.id)" == text })?.id
    }
}
