/// A group of parsers that receive untrusted bytes, with the properties that they must satisfy.
///
/// The raw value is also the name of the target's directory in `Tests/Fuzz/Corpus`.
package enum FuzzTarget: String, CaseIterable, Sendable {
    case json, http, http2, tokens, peer, backup, scim

    /// Passes one input to the parsers. A parser may reject the input, but must not crash.
    ///
    /// - Throws: An error that describes the violated property.
    package func check(_ input: [UInt8]) throws {
        switch self {
        case .json: try JSONTarget.check(input)
        case .http: try HTTPTarget.check(input)
        case .http2: try HTTP2Target.check(input)
        case .tokens: try TokenTarget.check(input)
        case .peer: try PeerTarget.check(input)
        case .backup: try BackupReaderTarget.check(input)
        case .scim: try SCIMTarget.check(input)
        }
    }
}

struct PropertyViolation: Error, CustomStringConvertible {
    let description: String
}

func require(_ condition: Bool, _ property: @autoclosure () -> String) throws {
    if !condition { throw PropertyViolation(description: property()) }
}

func requireEqual<Value: Equatable>(_ left: Value, _ right: Value, _ property: String) throws {
    try require(left == right, "\(property)\n  left:  \(left)\n  right: \(right)")
}

extension [UInt8] {
    /// The bytes as a network might deliver them, in consecutive pieces of at most `size` bytes.
    func pieces(of size: Int) -> [ArraySlice<UInt8>] {
        stride(from: 0, to: count, by: size).map { self[$0...].prefix(size) }
    }

    /// The piece sizes to compare with delivery in one piece. The second varies with the input.
    var pieceSizes: [Int] { [1, 2 + count % 29] }
}
