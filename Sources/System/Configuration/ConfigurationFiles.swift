import Glibc
import Platform
import Primitives

/// An error from reading a configuration file or a file that it names.
package struct FileProblem: Error {
    package let message: String
}

extension Secret {
    /// Reads the first line of a secret file, without surrounding white space. It can be empty.
    ///
    /// - Throws: If the file is unreadable, or if other users can access it.
    package init(file: String) throws(FileProblem) {
        if let problem = SecretFile.problem(of: file) { throw FileProblem(message: problem) }
        var line = try readText(file).get().prefix { !$0.isNewline }.drop(while: \.isWhitespace)
        while line.last?.isWhitespace == true { line.removeLast() }
        self.init(String(line))
    }
}

/// Reads a small text file. Directories, files above 1 MiB and unknown encodings are errors.
func readText(_ path: String) -> Result<String, FileProblem> {
    readBytes(path).flatMap { bytes in
        String(textFile: bytes).map { .success($0) }
            ?? .failure(FileProblem(message: "cannot read \(path): the file is not valid UTF-8"))
    }
}

/// Reads a small file. Directories and files above 1 MiB are errors.
func readBytes(_ path: String) -> Result<[UInt8], FileProblem> {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return .failure(FileProblem(message: cannotRead(path))) }
    defer { close(descriptor) }
    var bytes: [UInt8] = []
    var chunk = [UInt8](repeating: 0, count: 64 << 10)
    while true {
        let count = read(descriptor, &chunk, chunk.count)
        if count == 0 { break }
        guard count > 0 else { return .failure(FileProblem(message: cannotRead(path))) }
        bytes += chunk[..<count]
        guard bytes.count <= 1 << 20 else {
            return .failure(
                FileProblem(message: "cannot read \(path): the file is larger than 1 MiB")
            )
        }
    }
    return .success(bytes)
}

private func cannotRead(_ path: String) -> String {
    "cannot read \(path): \(String(cString: strerror(errno)))"
}

func parentDirectory(_ path: String) -> String {
    guard let slash = path.lastIndex(of: "/") else { return "." }
    return slash == path.startIndex ? "/" : String(path[..<slash])
}
