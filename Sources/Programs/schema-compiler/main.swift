import Foundation

// Generates Swift code and the tables of the format pages from the schemas in `Sources`.
// `Specs/Development/Schemas.md` describes the notation.

let arguments = Array(CommandLine.arguments.dropFirst())
do {
    switch arguments.count {
    case 1: print(try Schemas(in: arguments[0]).tables, terminator: "")
    case 3:
        let code = try Schemas(in: arguments[0]).code(of: arguments[1])
        // A new modification time would make SwiftPM compile the module again.
        if (try? String(contentsOfFile: arguments[2], encoding: .utf8)) != code {
            try code.write(toFile: arguments[2], atomically: true, encoding: .utf8)
        }
    default: throw SchemaError(description: "Usage: schema-compiler SOURCES [MODULE OUTPUT]")
    }
} catch {
    FileHandle.standardError.write(Data("\(error)\n".utf8))
    exit(1)
}
