import Testing

/// Keeps `Gateway` a request pipeline. A feature is a type of its own, which takes the services
/// that it needs from the gateway.
@Suite("Extensions of the gateway")
struct GatewayExtensionTests {
    @Test("Only GatewayCore extends Gateway")
    func onlyGatewayCoreExtendsGateway() throws {
        let files = try SourceTree.files(under: ".", containing: "extension Gateway")
        let extending = try files.filter {
            try !SourceTree.words(#"\bextension (?:GatewayCore\.)?(Gateway)\b(?!\.)"#, in: [$0])
                .isEmpty
        }
        #expect(!extending.isEmpty)
        #expect(extending.filter { !$0.contains("/GatewayCore/") } == [])
    }
}
