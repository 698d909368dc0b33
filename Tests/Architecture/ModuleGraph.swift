/// The dependency graph of the modules.
struct ModuleGraph {
    private let modules: [ModuleTable.Module]
    private let dependencies: [String: [String]]

    init(_ modules: [ModuleTable.Module]) {
        self.modules = modules
        dependencies = Dictionary(modules.map { ($0.name, $0.dependencies) }, uniquingKeysWith: +)
    }

    /// The lines of a Mermaid flowchart that shows the transitive reduction of the graph, with one
    /// box for each group. C modules and external packages are omitted.
    var mermaidLines: [String] {
        let sorted = modules.filter { $0.kind != .foreign }.sorted { $0.path < $1.path }
        var lines = ["flowchart TB"]
        for group in Set(sorted.map(\.group)).sorted() {
            let names = sorted.filter { $0.group == group }.map(\.name)
            lines += [
                "    subgraph \(group)", "        \(names.joined(separator: "; "))", "    end",
            ]
        }
        for module in sorted {
            let direct = Set(module.dependencies).intersection(sorted.map(\.name))
            let targets = direct.subtracting(reachable(from: direct)).sorted()
            guard !targets.isEmpty else { continue }
            lines.append("    \(module.name) --> \(targets.joined(separator: " & "))")
        }
        return lines
    }

    /// Returns the modules on which any of `names` depends, directly or indirectly.
    func reachable(from names: Set<String>) -> Set<String> {
        var found: Set<String> = []
        var pending = Array(names)
        while let name = pending.popLast() {
            pending += dependencies[name, default: []].filter { found.insert($0).inserted }
        }
        return found
    }
}
