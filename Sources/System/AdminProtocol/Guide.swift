import Glibc
import Platform

/// A page of the documentation that is installed with the programs.
///
/// A message cites a page as a command, such as `warbler guide BackUp`. The CLI prints the page,
/// and the console turns the citation into a link.
package struct Guide: Sendable {
    /// The folders in which a name is looked up, in this order.
    private static let folders = ["", "HowTo/", "Reference/", "Explanation/", "Tutorials/"]
    private static let bytesMax = 1 << 20

    /// The folder of the page, which is empty or ends with a slash. Links are relative to it.
    package let folder: String
    /// The text of the page.
    package let markdown: String

    /// Returns where the guides are installed for the programs in a `bin` directory.
    ///
    /// Minimal Debian systems omit `share/doc`, and `~/.local/share/warbler` is a data directory.
    package static func directory(forProgramsIn programs: String) -> String {
        Files.parent(of: programs) + "/share/warbler-guides"
    }

    /// The guides of the running program. A program in a build directory uses those of its checkout.
    package static let directory: String = {
        // `realpath` would fail after an upgrade has replaced the program.
        var buffer = [CChar](repeating: 0, count: 4_096)
        let count = max(0, readlink("/proc/self/exe", &buffer, 4_096))
        let program = String(
            decoding: buffer[..<count].map { UInt8(truncatingIfNeeded: $0) },
            as: UTF8.self
        )
        let path = Files.components(of: program)
        guard let build = path.lastIndex(where: { $0.hasPrefix(".build") }) else {
            return directory(forProgramsIn: Files.parent(of: program))
        }
        return "/" + (path[..<build] + ["Specs"]).joined(separator: "/")
    }()

    /// Reads a page.
    ///
    /// - Parameter name: A name such as `BackUp`, or a path such as `HowTo/BackUp.md`. It may come
    ///   from a client, and cannot select a file outside `directory`.
    /// - Throws: `M_NOT_FOUND` if the page cannot be read.
    package init(named name: String, in directory: String = Guide.directory) throws(AdminFailure) {
        let page = Self.normalized(name)
        let isValid =
            page.utf8.count <= 200
            && page.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/-".contains($0)) }
        for path in Self.folders.map({ $0 + page }) where isValid {
            if let bytes = try? Files.read("\(directory)/\(path).md", limit: Self.bytesMax) {
                folder = String(path.dropLast(Files.name(of: path).count))
                markdown = String(decoding: bytes, as: UTF8.self)
                return
            }
        }
        throw AdminFailure(
            code: "M_NOT_FOUND",
            message: Files.exists(directory + "/README.md")
                ? "No guide has this name. `warbler guide README` lists all guides."
                : "The guides are missing from \(directory). Install Warbler again."
        )
    }

    /// Returns a path without `..` components and without the extension `.md`.
    package static func normalized(_ path: String) -> String {
        var kept: [String] = []
        for part in Files.components(of: path.hasSuffix(".md") ? String(path.dropLast(3)) : path) {
            if part == ".." { _ = kept.popLast() } else { kept.append(part) }
        }
        return kept.joined(separator: "/")
    }

    /// Splits a reference such as `Runbook#index` into the name of a page and an anchor.
    package static func split(_ reference: String) -> (name: String, anchor: String?) {
        let parts = reference.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
        return (String(parts[0]), parts.count == 2 ? String(parts[1]) : nil)
    }

    /// Returns the anchor that GitHub derives from the text of a heading.
    package static func anchor(of heading: String) -> String {
        let kept = heading.lowercased().filter { $0.isLetter || $0.isNumber || " _-".contains($0) }
        return String(kept.map { $0 == " " ? "-" : $0 })
    }

    /// Returns a section with its subsections, or nil if no heading has the anchor.
    package func section(_ anchor: String) -> String? {
        var (lines, level, isCode) = ([Substring](), Int?.none, false)
        for line in markdown.split(separator: "\n", omittingEmptySubsequences: false) {
            if line.hasPrefix("```") { isCode.toggle() }
            let depth = line.prefix { $0 == "#" }.count
            if depth > 0, !isCode {
                if let level, depth <= level { break }
                if Self.anchor(of: String(line.dropFirst(depth + 1))) == anchor { level = depth }
            }
            if level != nil { lines.append(line) }
        }
        return level == nil ? nil : lines.joined(separator: "\n")
    }
}
