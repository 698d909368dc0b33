import Foundation
import PackagePlugin

/// A build plugin that compiles the files `Catalogues/*.po` of a target into that target.
///
/// It generates the constant `catalogueFiles`, which maps each language tag to the text of its file.
/// SwiftPM's `embedInCode` is not used, because it generates array literals that compile slowly.
@main
struct EmbedCatalogues: BuildToolPlugin {
    private static let script = """
        set -eu
        output=$1
        shift
        {
            echo 'let catalogueFiles: [String: String] = ['
            for file; do
                printf '"%s": ###\"""\\n' "$(basename "$file" .po)"
                cat "$file"
                printf '\\n\"""###,\\n'
            done
            echo ']'
        } >"$output"
        """

    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        let directory = target.directoryURL.appending(path: "Catalogues")
        let catalogues = try FileManager.default.contentsOfDirectory(atPath: directory.path)
            .filter { $0.hasSuffix(".po") }.sorted().map { directory.appending(path: $0) }
        let output = context.pluginWorkDirectoryURL.appending(path: "CatalogueFiles.swift")
        return [
            .buildCommand(
                displayName: "Embedding translation catalogues",
                executable: URL(filePath: "/bin/sh"),
                arguments: ["-c", Self.script, "sh", output.path] + catalogues.map(\.path),
                inputFiles: catalogues,
                outputFiles: [output]
            )
        ]
    }
}
