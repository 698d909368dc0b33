/// The import graph of the Swift modules, without C modules and external packages.
struct ModuleGraph {
    private let modules: [ModuleTable.Module]

    init(_ modules: [ModuleTable.Module]) {
        self.modules = modules.filter { $0.kind != .foreign }
    }

    /// The lines of a Mermaid flowchart that shows the transitive reduction of the graph, with one
    /// box for each group. The result does not depend on the order of the modules or their imports.
    var mermaidLines: [String] {
        let sorted = modules.sorted { $0.path < $1.path }
        var lines = ["flowchart TB"]
        for group in Set(modules.map(\.group)).sorted() {
            let names = sorted.filter { $0.group == group }.map(\.name)
            lines += [
                "    subgraph \(group)", "        \(names.joined(separator: "; "))", "    end",
            ]
        }
        for module in sorted {
            let direct = imports(of: module.name)
            let targets = direct.subtracting(reachable(from: direct)).sorted()
            guard !targets.isEmpty else { continue }
            lines.append("    \(module.name) --> \(targets.joined(separator: " & "))")
        }
        return lines
    }

    private func imports(of name: String) -> Set<String> {
        Set(modules.first { $0.name == name }?.imports ?? []).intersection(modules.map(\.name))
    }

    /// Returns the modules that any of `names` imports, directly or indirectly.
    private func reachable(from names: Set<String>) -> Set<String> {
        var found: Set<String> = []
        var pending = Array(names)
        while let name = pending.popLast() {
            for next in imports(of: name) where found.insert(next).inserted { pending.append(next) }
        }
        return found
    }
}
