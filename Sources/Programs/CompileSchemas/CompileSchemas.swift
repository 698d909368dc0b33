import Foundation
import PackagePlugin

/// A build plugin that runs `schema-compiler` for a target. See `Specs/Development/Schemas.md`.
///
/// Every schema of the package is an input, because one declaration can produce code in several
/// modules. The compiler leaves an unchanged output alone, so that its module is not compiled again.
@main
struct CompileSchemas: BuildToolPlugin {
    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        let sources = context.package.directoryURL.appending(path: "Sources")
        let schemas = try FileManager.default.subpathsOfDirectory(atPath: sources.path)
            .filter { $0.hasSuffix(".schema") }.sorted().map { sources.appending(path: $0) }
        let output = context.pluginWorkDirectoryURL.appending(path: "Schemas.swift")
        return [
            .buildCommand(
                displayName: "Compiling the schemas of \(target.name)",
                executable: try context.tool(named: "schema-compiler").url,
                arguments: [sources.path, target.name, output.path],
                inputFiles: schemas,
                outputFiles: [output]
            )
        ]
    }
}
