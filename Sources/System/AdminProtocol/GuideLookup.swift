import Glibc
import Platform

/// The page or section of the manual that best matches a name or some words.
///
/// A name that matches no page is split into words and searched for. A message of an earlier
/// release, which may cite a page that has since been renamed, thus still leads to its topic.
package struct GuideLookup: Sendable {
    /// A section that a search has found.
    package struct Match: Sendable {
        /// The argument for `warbler guide`, such as `Operate/Nodes#add-a-node`.
        package let reference: String
        package let title: String
    }

    /// The maximum length of a query. It also bounds the work of a search.
    package static let queryBytesMax = 200
    private static let matchesMax = 5

    /// The page that contains the result.
    package let guide: Guide
    /// The text of the page, or of the section with its subsections.
    package let markdown: String
    /// The results of a search, beginning with `markdown`. It is empty if the name was exact.
    package let matches: [Match]

    /// Finds a page or a section.
    ///
    /// - Parameter query: A name such as `BackUp`, `Recover/BackUp.md` or `Runbook#index` in any
    ///   letter case, or words. It may come from a client, and never becomes part of a file path.
    /// - Throws: `M_NOT_FOUND` if nothing matches or the manual is missing.
    package init(_ query: String, in directory: String = Guide.directory) throws(AdminFailure) {
        let paths = Guide.paths(in: directory)
        guard !paths.isEmpty else {
            throw Self.failure("The guides are missing from \(directory). Install Warbler again.")
        }
        guard query.utf8.count <= Self.queryBytesMax else {
            throw Self.failure("The search is longer than \(Self.queryBytesMax) bytes. Shorten it.")
        }
        let (name, anchor) = Guide.split(query)
        // The folder in the path of a page that has moved says nothing about its topic.
        let topic = name.contains(" ") ? name : Files.name(of: Guide.normalized(name))
        let wantedPath = Guide.normalized(name).lowercased()
        let wantedName = topic.lowercased().filter { $0 != " " }
        let path =
            paths.first { $0.lowercased() == wantedPath }
            ?? paths.first { Files.name(of: $0).lowercased() == wantedName }

        if let path, let guide = Guide(path: path, in: directory) {
            let wanted = anchor?.lowercased()
            let section = guide.sections.first { Guide.anchor(of: $0.heading) == wanted }
            if section == nil, let anchor, let found = Self(searching: [guide], for: anchor) {
                self = found
            } else {
                self.init(guide, section: section, matches: [])
            }
            return
        }
        let guides = paths.compactMap { Guide(path: $0, in: directory) }
        let words = anchor.map { "\(topic) \($0)" } ?? topic
        guard let found = Self(searching: guides, for: words) else {
            throw Self.failure("No guide matches. `warbler guide README` lists all guides.")
        }
        self = found
    }

    private init(_ guide: Guide, section: Guide.Section?, matches: [Match]) {
        var text = section?.fullText ?? guide.markdown[...]
        while text.last == "\n" { text.removeLast() }
        (self.guide, self.markdown, self.matches) = (guide, String(text), matches)
    }

    private init?(searching guides: [Guide], for words: String) {
        let found = SectionRanking(words).ranked(in: guides).prefix(Self.matchesMax)
        guard let best = found.first else { return nil }
        let matches = found.map { guide, section in
            let anchor = section.level == 1 ? "" : "#" + Guide.anchor(of: section.heading)
            return Match(reference: guide.path + anchor, title: section.heading)
        }
        self.init(best.guide, section: best.section, matches: matches)
    }

    private static func failure(_ message: String) -> AdminFailure {
        AdminFailure(code: "M_NOT_FOUND", message: message)
    }
}

/// A ranking of sections by the words of a query, similar to BM25. A rare word counts more than a
/// common one, and a word in a heading or a title counts more than a word in the text.
private struct SectionRanking {
    private typealias Word = ArraySlice<UInt8>

    private static let termsMax = 12
    private static let stopWords: Set<String> = [
        "a", "an", "and", "do", "for", "from", "how", "i", "in", "my", "of", "on", "or", "the",
        "to", "with",
    ]
    /// The endings in which the forms of an English word differ, longest first.
    private static let endings = [
        "ations", "ation", "ating", "ated", "ates", "ions", "ate", "ely", "ies", "ing", "ion", "ed",
        "es", "e", "s", "y", "",
    ].map { Word($0.utf8) }

    /// The words of the query without their endings.
    private let terms: [Word]
    /// The letters and digits of the query, which can name a heading such as an error code.
    private let name: [UInt8]

    init(_ query: String) {
        // `TLSAndReverseProxy` has four words.
        let spaced = query.replacing(/[a-z](?=[A-Z])|[A-Z](?=[A-Z][a-z]{2})/) { "\($0.output) " }
        terms = Self.words(in: spaced[...])
            .filter { !Self.stopWords.contains(String(decoding: $0, as: UTF8.self)) }
            .prefix(Self.termsMax).map(Self.stem)
        name = Array(Self.words(in: query[...]).joined())
    }

    /// Returns the sections that contain at least half of the words, the best one first.
    func ranked(in guides: [Guide]) -> [(guide: Guide, section: Guide.Section)] {
        var found: [(guide: Guide, section: Guide.Section, weights: [Double])] = []
        for guide in guides {
            let sections = guide.sections
            let title = Self.words(in: "\(guide.path) \(sections.first?.heading ?? "")")
            let isGenerated = sections.first?.text.contains("<!-- Generated by") == true
            found += sections.map {
                (guide, $0, weights(in: $0, title: title, isGenerated: isGenerated))
            }
        }
        let rarities = terms.indices.map { term in
            log(1 + Double(found.count) / Double(1 + found.count { $0.weights[term] > 0 }))
        }
        let scored = found.filter { 2 * $0.weights.count { $0 > 0 } >= max(1, terms.count) }
            .map { (match: $0, score: zip($0.weights, rarities).map(*).reduce(0, +)) }
        return scored.sorted { $0.score > $1.score }.map { ($0.match.guide, $0.match.section) }
    }

    /// Returns how strongly a section is about each term, or 0 for a term that it lacks.
    private func weights(in section: Guide.Section, title: [Word], isGenerated: Bool) -> [Double] {
        let (heading, text) = (Self.words(in: section.heading[...]), Self.words(in: section.text))
        let isNamed = heading.joined().elementsEqual(name)
        // A page that explains a task is more useful than the list of its commands and settings.
        let factor: Double = isNamed && terms.count > 1 ? 2 : isGenerated ? 0.5 : 1
        return terms.map { term in
            func count(_ words: [Word]) -> Double {
                Double(words.count { Self.isForm($0, of: term) })
            }
            let inText = count(text)
            var weight = 2 * inText / (inText + 1 + Double(text.count) / 200)
            if isNamed || count(heading) > 0 { weight += 2 + 1 / Double(max(1, heading.count)) }
            if count(title) > 0 { weight += 1 }
            return factor * weight
        }
    }

    /// Returns the words of a text in lower case.
    private static func words(in text: Substring) -> [Word] {
        let bytes = text.utf8.map { (0x41...0x5A).contains($0) ? $0 + 0x20 : $0 }
        return bytes.split {
            !($0 > 0x7F || (0x61...0x7A).contains($0) || (0x30...0x39).contains($0))
        }
    }

    private static func stem(_ word: Word) -> Word {
        let ending = endings.first { word.count >= $0.count + 3 && word.suffix($0.count) == $0 }
        return word.suffix(2) == Word("ss".utf8) ? word : word.dropLast(ending?.count ?? 0)
    }

    /// Returns whether a word is a form of a term.
    private static func isForm(_ word: Word, of term: Word) -> Bool {
        // Chinese has no spaces between words.
        if term[term.startIndex] > 0x7F {
            // The generic search is slow, and `memchr` spares it for every English word.
            let first = Int32(term[term.startIndex])
            return word.withUnsafeBytes { memchr($0.baseAddress!, first, $0.count) != nil }
                && word.firstRange(of: term) != nil
        }
        return word.starts(with: term) && endings.contains(word.dropFirst(term.count))
    }
}
