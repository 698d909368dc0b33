import Foundation
import Testing

/// The test data of etcd-io/raft, which is not part of this repository.
enum ConformanceData {
    /// The directory of the data, found in the same order as in `Tests/fetch-data`:
    /// `$WARBLER_SHARED`, `../shared`, and then the download cache.
    static let root: URL = {
        // This file is Tests/Conformance/RaftInteraction/Suite.swift in the package.
        var package = URL(fileURLWithPath: #filePath)
        for _ in 0..<4 { package.deleteLastPathComponent() }
        var copies = [package.deletingLastPathComponent().appendingPathComponent("shared")]
        if let path = ProcessInfo.processInfo.environment["WARBLER_SHARED"], !path.isEmpty {
            copies.insert(URL(fileURLWithPath: path), at: 0)
        }
        let dataSet = "conformance/etcd-raft"
        return copies.map { $0.appendingPathComponent(dataSet) }.first(where: containsData)
            ?? package.appendingPathComponent(".build-cache/data/\(dataSet)")
    }()

    static var isPresent: Bool { containsData(root) }

    static let missing: Comment = "the etcd Raft test data is missing: run Tests/fetch-data"

    private static func containsData(_ directory: URL) -> Bool {
        FileManager.default.fileExists(atPath: directory.appendingPathComponent("testdata").path)
    }

    /// Returns the sorted names of the data files in a subdirectory, or an empty array if the data
    /// are missing.
    static func files(in subdirectory: String) -> [String] {
        let path = root.appendingPathComponent(subdirectory).path
        let names = (try? FileManager.default.contentsOfDirectory(atPath: path)) ?? []
        return names.filter { $0.hasSuffix(".txt") }.sorted()
    }

    static func load(_ name: String, in subdirectory: String) throws -> [DataCase] {
        let url = root.appendingPathComponent(subdirectory).appendingPathComponent(name)
        return try DataCase.parse(String(contentsOf: url, encoding: .utf8))
    }
}
