/// The decoded values of the `{name}` placeholders in a route template.
package struct PathParameters: Sendable, Equatable {
    let names: [String]
    package let values: [String]

    init(names: [String] = [], values: [String] = []) {
        precondition(
            names.count == values.count,
            "the numbers of path parameters and values differ"
        )
        self.names = names
        self.values = values
    }

    package var count: Int { values.count }

    /// Returns the value of a parameter, or nil if the template has no parameter with that name.
    package subscript(name: String) -> String? {
        for index in names.indices where names[index] == name { return values[index] }
        return nil
    }

    /// Returns the value of the parameter at a zero-based index.
    package subscript(index: Int) -> String { values[index] }
}
