import Glibc
import Platform

/// A page of the manual that is installed with the programs.
///
/// A message cites a page or a section as a command, such as `warbler guide BackUp`. The CLI prints
/// the text, and the console turns the citation into a link. `GuideLookup` finds the text.
package struct Guide: Sendable {
    /// The folder of the checkout's manual that only contributors need. It is not installed.
    package static let formatsFolder = "Formats"
    private static let bytesMax = 1 << 20

    /// The path of the page without its extension, such as `Recover/BackUp`.
    package let path: String
    /// The text of the page.
    package let markdown: String

    /// The folder of the page, which is empty or ends with a slash. Links are relative to it.
    package var folder: String { String(path.dropLast(Files.name(of: path).count)) }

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

    /// Returns the paths of all pages: those at the top, the chapters, and then the translations.
    static func paths(in directory: String) -> [String] {
        func names(in folder: String) -> [String] {
            ((try? fileNames(in: "\(directory)/\(folder)")) ?? []).map { folder + $0 }
        }
        let top = names(in: "")
        let chapters = top.filter { $0 != formatsFolder }.flatMap { names(in: $0 + "/") }
        return (top + chapters).filter { $0.hasSuffix(".md") }.map(normalized)
    }

    /// Reads one of the pages that `paths` lists, or returns nil if the page is unreadable.
    init?(path: String, in directory: String) {
        guard let bytes = try? Files.read("\(directory)/\(path).md", limit: Self.bytesMax) else {
            return nil
        }
        self.path = path
        markdown = String(decoding: bytes, as: UTF8.self)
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

    /// A heading and the text that follows it.
    struct Section {
        let heading: String
        /// The level of the heading, which is 1 for the title of the page.
        let level: Int
        /// The text from the heading to the next heading of any level.
        let text: Substring
        /// The same text with all subsections.
        let fullText: Substring
    }

    /// The sections in the order of the page.
    var sections: [Section] {
        var headings: [(line: Substring, level: Int)] = []
        var isCode = false
        for bytes in markdown.utf8.split(separator: UInt8(ascii: "\n")) {
            if bytes.starts(with: "```".utf8) { isCode.toggle() }
            let level = bytes.prefix { $0 == UInt8(ascii: "#") }.count
            if level > 0, !isCode { headings.append((Substring(bytes), level)) }
        }
        return headings.indices.map { index in
            let (line, level) = headings[index]
            func text(before next: Substring?) -> Substring {
                markdown[line.startIndex..<(next?.startIndex ?? markdown.endIndex)]
            }
            let later = headings[(index + 1)...]
            return Section(
                heading: String(line.dropFirst(level + 1)),
                level: level,
                text: text(before: later.first?.line),
                fullText: text(before: later.first { $0.level <= level }?.line)
            )
        }
    }
}
