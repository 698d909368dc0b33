import Glibc
import Platform

/// A temporary directory for one test, which is deleted with its files on deinitialisation.
final class TemporaryDirectory {
    let path: String

    init() {
        var template = Array("/tmp/warbler-keys-XXXXXX".utf8CString)
        path = String(cString: mkdtemp(&template))
    }

    deinit { try? removeTree(path) }

    func file(_ name: String) -> String { path + "/" + name }

    func write(_ name: String, _ bytes: [UInt8], mode: mode_t = 0o600) {
        let descriptor = open(file(name), O_WRONLY | O_CREAT | O_TRUNC, 0o600)
        precondition(Glibc.write(descriptor, bytes, bytes.count) == bytes.count)
        precondition(fchmod(descriptor, mode) == 0)
        close(descriptor)
    }

    func read(_ name: String) -> [UInt8]? {
        let descriptor = open(file(name), O_RDONLY)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: 1 << 20)
        let count = Glibc.read(descriptor, &bytes, bytes.count)
        return Array(bytes[..<count])
    }

    var names: Set<String> {
        var names: Set<String> = []
        guard let directory = opendir(path) else { return [] }
        defer { closedir(directory) }
        while let entry = readdir(directory) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if name != ".", name != ".." { names.insert(name) }
        }
        return names
    }
}
