import Foundation
import Testing

/// Tests that operators without a checkout can follow every reference to the documentation.
@Suite("Citations of guides")
struct GuideCitationTests {
    /// The sources of the programs, and the files that the packages, the image and the chart contain.
    private let files =
        SourceTree.sourceFiles(under: ".")
        + ["Container", "Debian", "Helm", "Monitoring"].flatMap { folder in
            SourceTree.textFiles(under: "../Deploy/\(folder)")
        }.filter { file in
            // These files work only in a checkout.
            !["/build", "/Containerfile", "/compose.yaml", "/.env"].contains(where: file.hasSuffix)
        }

    @Test("No message or installed file refers to a directory of the checkout")
    func messagesNeedNoCheckout() throws {
        for file in files {
            let text = try SourceTree.read(file)
            for folder in ["Specs/", "Deploy/", "Tests/"] where text.containsBytes(of: folder) {
                let mentions = text.lines.filter { line in
                    // `warbler setup` may read a file of the checkout in which it was built.
                    line.containsBytes(of: folder) && !line.containsBytes(of: "/../Deploy/")
                        && !line.drop(while: \.isWhitespace).hasPrefix("//")
                }
                #expect(
                    mentions.isEmpty,
                    "\(file) must name a command, such as `warbler guide NAME`"
                )
            }
        }
    }

    /// `warbler guide` would search for any other name, but its result changes with the manual.
    @Test("Every citation names exactly one installed page, and a section that exists")
    func citedGuidesExist() throws {
        let citations = try SourceTree.words(
            #"(?:warbler[\s\\>]+guide[\s\\>]+|guide: "|guideURL\(")([A-Z][\w/#-]*)"#,
            in: files.filter { try SourceTree.read($0).containsBytes(of: "guide") }
        )
        #expect(citations.count > 50)
        // The formats are not installed, and a translation has the name of its English page.
        let installed = SourceTree.textFiles(under: "../Specs").filter { file in
            !file.contains("/Formats/") && !file.contains("/zh-CN/")
        }
        for citation in citations {
            let parts = citation.split(separator: "#").map(String.init)
            let pages = installed.filter {
                $0.lowercased().hasSuffix("/\(parts[0].lowercased()).md")
            }
            #expect(pages.count == 1, "\(citation) must name exactly one page")
            guard let page = try pages.first.map(SourceTree.read) else { continue }
            let anchors = page.lines.filter { $0.hasPrefix("#") }.map { heading in
                heading.lowercased().filter { $0.isLetter || $0.isNumber || " _-".contains($0) }
                    .dropFirst().replacingOccurrences(of: " ", with: "-")
            }
            #expect(parts.count == 1 || anchors.contains(parts[1]), "\(citation) has no heading")
        }
    }
}
