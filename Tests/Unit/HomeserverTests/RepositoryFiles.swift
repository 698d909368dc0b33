import Foundation

/// Returns the lines of a file, given its path from the root of the repository.
func repositoryLines(_ path: String) throws -> [String] {
    let root = "\(#filePath)".components(separatedBy: "/Tests/").dropLast().joined(
        separator: "/Tests/"
    )
    return try String(contentsOfFile: root + "/" + path, encoding: .utf8).components(
        separatedBy: "\n"
    )
}

/// Returns the names of the enum cases with a payload that a source file declares.
func payloadCases(in path: String) throws -> Set<String> {
    let names = try repositoryLines(path).compactMap { line in
        line.firstMatch(of: #/^ *(?:indirect )?case (\w+)\(/#).map { String($0.output.1) }
    }
    return Set(names)
}
