import AdminProtocol
import NodeStorage
import Primitives

extension CommandHandlers {
    mutating func addLog() {
        add(\.logVerify) { try $0.server.logTools.verify($1, $0.progress) }
        add(\.logDigest) { try $0.server.digestState() }
        add(\.logInspect) { try $0.server.logTools.inspect($1) }
        add(\.rebuild) { try $0.server.rebuild($0.progress) }
        add(\.logAcceptLoss) { _, _ in
            throw AdminFailure(
                .nodeLocked,
                "Cannot accept a loss while the node is running. Stop the node first."
            )
        }
    }
}
