/// The feature level of a declaration: `since 3` or `since test`.
enum Level: Equatable {
    case released(UInt8)
    /// The level of the imaginary next release, which only the test build contains.
    case test

    /// Reads the word after `since`.
    init(_ words: inout Words) throws {
        self = words.skip("test") ? .test : .released(try words.byte("a feature level"))
    }

    /// The Swift expression for the level.
    var code: String {
        switch self {
        case .released(let number): "FeatureLevel(\(number))"
        case .test: ".test"
        }
    }
}

extension Words {
    /// Reads the end of a line, which may be `; since LEVEL`.
    ///
    /// - Parameter isTest: Whether the declaration accepts only `since test`, or only a number.
    mutating func level(isTest: Bool = false) throws -> Level? {
        var level: Level?
        if skip(";") {
            try expect("since")
            let error = expected(isTest ? "`test`" : "a number")
            level = try Level(&self)
            guard (level == .test) == isTest else { throw error }
        }
        try expectEnd()
        return level
    }
}
