import Foundation
import NodeStorage
import Primitives
import Testing

/// Runs `body` with the path of a new empty directory, and then deletes the directory.
func withTemporaryDirectory(_ body: (String) throws -> Void) throws {
    let path = NSTemporaryDirectory() + "/node-runtime-\(UUID().uuidString)"
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: path) }
    try body(path)
}

func contents(ofFile path: String) throws -> String {
    try String(contentsOfFile: path, encoding: .utf8)
}

func entries(ofDirectory path: String) throws -> [String] {
    try FileManager.default.contentsOfDirectory(atPath: path).sorted()
}

/// Expects that `body` throws a `StartFailure` with the error code `code`.
func expectStartFailure(
    _ code: ErrorCode,
    sourceLocation: SourceLocation = #_sourceLocation,
    _ body: () throws -> Void
) {
    let failure = #expect(throws: StartFailure.self, sourceLocation: sourceLocation) { try body() }
    #expect(failure?.code == code, sourceLocation: sourceLocation)
}
