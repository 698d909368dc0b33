/// Validation of the names of regions and zones.
package enum LocationLabel {
    /// The rule that `isValid` checks, for error messages.
    package static let rule = "1 to 63 lowercase letters, digits, dots or hyphens"

    /// Returns whether `label` can name a region or a zone.
    package static func isValid(_ label: String) -> Bool {
        (1...63).contains(label.utf8.count)
            && label.utf8.allSatisfy { byte in
                UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte
                    || UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
                    || byte == UInt8(ascii: ".") || byte == UInt8(ascii: "-")
            }
    }
}
