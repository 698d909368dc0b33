import Testing

/// Tests the direction of the dependencies between modules, including indirect dependencies.
@Suite("Direction of dependencies")
struct DirectionTests {
    /// The groups on which each group may depend, besides itself and the C libraries.
    private static let permittedGroups: [String: Set<String>] = {
        let base: Set = ["Core", "Store", "System"]
        let serving = base.union(["Cluster", "Network", "Chat", "Login"])
        return [
            "CLibraries": [], "Core": ["Store"], "Store": base, "System": base, "Cluster": base,
            "Network": base, "Chat": serving, "Login": serving, "Operations": serving,
            "Programs": serving.union(["Operations"]),
        ]
    }()

    private func dependencies(of module: ModuleTable.Module) -> [ModuleTable.Module] {
        let names = ModuleGraph(ModuleTable.modules).reachable(from: [module.name])
        return ModuleTable.modules.filter { names.contains($0.name) }
    }

    @Test("A module depends only on the permitted groups", arguments: ModuleTable.modules)
    func groups(module: ModuleTable.Module) throws {
        let permitted = try #require(Self.permittedGroups[module.group])
            .union([module.group, "CLibraries"])
        #expect(dependencies(of: module).filter { !permitted.contains($0.group) }.isEmpty)
    }

    @Test(
        "Storage, replication and disaster recovery work without the login code",
        arguments: [
            "NodeStorage", "ClusterService", "BackupFormat", "BackupService", "AuditService",
        ]
    )
    func recovery(name: String) throws {
        let module = try #require(ModuleTable.modules.first { $0.name == name })
        #expect(dependencies(of: module).filter { $0.group == "Login" }.isEmpty)
    }

    /// The simulator is exempt, because it runs the deterministic parts of effectful modules.
    @Test(
        "A pure module depends on no effectful module",
        arguments: ModuleTable.modules.filter { $0.kind == .pure && $0.name != "Simulator" }
    )
    func purity(module: ModuleTable.Module) {
        #expect(dependencies(of: module).filter { $0.kind == .effectful }.isEmpty)
    }
}
