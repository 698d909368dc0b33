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

/// Returns the names of the facts or the commands that the schemas declare.
func declaredTypes(_ keyword: String) throws -> Set<String> {
    let module = "Sources/Core/Homeserver/"
    let root = URL(filePath: #filePath + "/../../../../" + module).standardized.path
    let lines = try FileManager.default.subpathsOfDirectory(atPath: root)
        .filter { $0.hasSuffix(".schema") }.flatMap { try repositoryLines(module + $0) }
    return Set(
        lines.filter { $0.hasPrefix(keyword + " ") }.map {
            String($0.split(separator: " ")[2].prefix { $0.isLetter || $0.isNumber })
        }
    )
}
