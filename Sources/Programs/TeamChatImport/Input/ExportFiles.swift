import ArchiveFormat
import CZip
import Glibc
import Platform
import Primitives

/// An index of the regular files of an untrusted export, which is a zip file or a directory.
///
/// Nothing is extracted. A path inside a record is only looked up in this index, so it cannot lead
/// to a file outside the export.
struct ExportFiles {
    /// The file that marks the top folder. Packing an export again often adds a folder above it.
    let main: ExportFile

    private let root: String
    private let files: [ByteString: ExportFile]

    /// - Parameter expected: The name of the main file in errors.
    /// - Parameter isMain: Selects the main file by its name.
    init(_ path: String, expected: String, isMain: (String) -> Bool) throws {
        files = try Listing(path).files
        let candidates = files.filter { isMain(Files.name(of: $0.key.raw)) }
            .map { (folders: Files.components(of: $0.key.raw).dropLast(), file: $0.value) }
        let depth = candidates.map(\.folders.count).min()
        let found = candidates.filter { $0.folders.count == depth }
        guard found.count == 1 else {
            throw ArchiveFailure(
                "\(path) must contain exactly one \(expected). Pass one complete export to --from."
            )
        }
        (main, root) = (found[0].file, found[0].folders.map { $0 + "/" }.joined())
    }

    /// Returns the file at a path relative to the top folder.
    subscript(name: String) -> ExportFile? { files[ByteString(root + name)] }

    /// All files in the order of their names. The path is relative to the top folder, and is empty
    /// for a file outside that folder.
    var all: [(path: [String], file: ExportFile)] {
        let depth = Files.components(of: root).count
        return files.sorted { $0.key < $1.key }.map { name, file in
            let isInside = name.utf8.starts(with: root.utf8)
            return (isInside ? Array(Files.components(of: name.raw).dropFirst(depth)) : [], file)
        }
    }
}

/// A list of files that refuses links, paths outside the export and zip bombs.
private final class Listing {
    private static let entriesMax = 5_000_000
    /// The JSON of real exports is about 10 to 30 times as large as its compressed form.
    private static let expansionMax = 200
    private static let expansionAllowanceBytes = 16 << 20

    private let path: String
    private(set) var files: [ByteString: ExportFile] = [:]

    init(_ path: String) throws {
        self.path = path
        var status = stat()
        guard stat(path, &status) == 0 else { throw SystemFailure("open", path) }
        if status.st_mode & S_IFMT == S_IFDIR {
            try addDirectory("")
        } else {
            try addZip(bytes: Int(status.st_size))
        }
    }

    private func addDirectory(_ prefix: String) throws {
        for name in try fileNames(in: "\(path)/\(prefix)").map({ prefix + $0 }) {
            var status = stat()
            let location = "\(path)/\(name)"
            guard lstat(location, &status) == 0 else { throw refusal(name, "cannot be read") }
            switch status.st_mode & S_IFMT {
            case S_IFDIR: try addDirectory(name + "/")
            case S_IFREG: try add(name, size: Int(status.st_size), .disk(location))
            default: throw refusal(name, "is a symbolic link or a special file")
            }
        }
    }

    private func addZip(bytes: Int) throws {
        let zip = try ZipFile(path)
        var budget = UInt64(bytes * Self.expansionMax + Self.expansionAllowanceBytes)
        for index in 0..<UInt64(zip_get_num_entries(zip.handle, 0)) {
            var status = zip_stat_t()
            guard zip_stat_index(zip.handle, index, 0, &status) == 0 else {
                throw refusal("entry \(index + 1)", "cannot be read")
            }
            var raw = Array(String(cString: status.name).utf8)
            // Some Windows programs separate folders with backslashes.
            if !raw.contains(0x2F) { raw = raw.map { $0 == 0x5C ? 0x2F : $0 } }
            let name = String(decoding: raw, as: UTF8.self)
            if raw.last == 0x2F { continue }
            guard !WZIP_is_link(zip.handle, index) else {
                throw refusal(name, "is a symbolic link")
            }
            guard status.size <= budget else {
                throw ArchiveFailure(
                    "\(path): \(name.singleLine) expands the zip file more than \(Self.expansionMax) times. "
                        + "If you trust the export, unpack it and pass the directory to --from."
                )
            }
            budget -= status.size
            try add(name, size: Int(status.size), .zip(zip, index))
        }
    }

    private func add(_ name: String, size: Int, _ location: ExportFile.Location) throws {
        // `ExportJSON` changes the references to the file in the same way.
        let name = CombiningMarks.trim(name)
        let parts = Files.components(of: name)
        guard name.utf8.first != 0x2F, !parts.contains("..") else {
            throw refusal(name, "leads outside the export")
        }
        guard files.count < Self.entriesMax else {
            throw refusal(name, "exceeds the limit of \(Self.entriesMax) files")
        }
        if parts.first == "__MACOSX" { return }
        let file = ExportFile(name: name.singleLine, size: size, location: location)
        let earlier = files.updateValue(file, forKey: ByteString(parts.joined(separator: "/")))
        // Several Mattermost posts can share an attachment.
        guard earlier == nil || earlier?.size == size && parts.contains("data") else {
            throw refusal(name, "occurs twice")
        }
    }

    private func refusal(_ name: String, _ problem: String) -> ArchiveFailure {
        ArchiveFailure(damaged: path, "\(name.singleLine) \(problem)")
    }
}

/// A zip file that is open for reading.
final class ZipFile {
    let handle: OpaquePointer

    init(_ path: String) throws {
        guard access(path, R_OK) == 0 else { throw SystemFailure("open", path) }
        guard let handle = zip_open(path, ZIP_RDONLY, nil) else {
            throw ArchiveFailure(
                damaged: path,
                "this is neither a directory nor a complete zip file. For a JSON Lines file, pass its directory"
            )
        }
        self.handle = handle
    }

    deinit { zip_discard(handle) }
}

extension ArchiveFailure {
    init(damaged place: String, _ problem: String) {
        self.init("\(place): \(problem). Create or download the export again.")
    }
}
