/// The feature level of a declaration: `since 3` or `since test`.
enum Level: Equatable {
    case released(UInt8)
    /// The level of the imaginary next release, which only the test build contains.
    case test

    /// The Swift expression for the level.
    var code: String {
        switch self {
        case .released(let number): "FeatureLevel(\(number))"
        case .test: ".test"
        }
    }
}

/// The options at the end of a declaration, each of which follows a semicolon.
struct Options {
    private(set) var level: Level?
    private(set) var version: String?
    /// The expression for the account whose existence a fact or a row implies.
    private(set) var impliedAccount: String?
    private(set) var flags: Set<Record.Option> = []

    /// Reads the rest of a line. In `allowed`, `since test` must precede `since`.
    init(_ words: inout Words, allowed: [String]) throws {
        while words.skip(";") {
            switch allowed.first(where: { words.skip($0) }) {
            case "since test": level = .test
            case "since": level = .released(try words.byte("a feature level"))
            case "implies": impliedAccount = words.code(until: ";")
            case "version": version = try words.name("a version")
            case let flag?: flags.insert(Record.Option(rawValue: flag)!)
            case nil: throw words.expected("one of \(allowed)")
            }
        }
        try words.expectEnd()
    }
}
