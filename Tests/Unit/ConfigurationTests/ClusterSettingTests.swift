import Configuration
import Testing

/// Tests the settings for regions and the addresses of seeds.
@Suite("Cluster settings")
struct ClusterSettingTests {
    private func load(_ cluster: String) throws -> Configuration.Cluster {
        try Configuration.load(yaml: "cluster: {\(cluster)}", named: "warbler.yaml").cluster
    }

    @Test("A node has no region or zone unless they are set")
    func labels() throws {
        #expect(try load("").region == nil)
        let cluster = try load("region: eu-central-1, zone: eu-central-1a")
        #expect(cluster.region == "eu-central-1" && cluster.zone == "eu-central-1a")
    }

    @Test(
        "An invalid label or seed is rejected with the reason",
        arguments: [
            ("region: EU", "`cluster.region` must consist of"),
            ("region: \(String(repeating: "a", count: 64))", "`cluster.region` must consist of"),
            ("region: eu, zone: 'a b'", "`cluster.zone` must consist of"),
            ("zone: a", "`cluster.zone` requires `cluster.region`"),
            ("seeds: ['a:0']", "invalid address \"a:0\""),
            ("seeds: [a, 'a:8449']", "lists a:8449 twice"),
        ]
    )
    func rejection(cluster: String, reason: String) {
        let errors = #expect(throws: ConfigurationErrors.self) { try load(cluster) }
        #expect(errors?.description.contains(reason) == true, "\(errors?.description ?? "")")
    }
}
