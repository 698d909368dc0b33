import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import MultiRaft
import NodeStorage
import Partitions
import Primitives
import Projections

/// The benchmark route `POST /_warbler/bench/append/{userId}`, available only with `--bench`.
///
/// It appends the body to the log of the user's partition and returns `{"position": n}` once the
/// entry is durable on a majority. This allows one partition's log to be compared with other
/// replicated logs, over the whole path of a message: scheduler, hash chain, encryption, disks,
/// replication and state store.
struct AppendRoute: Sendable {
    static let template = "/_warbler/bench/append/{userId}"

    private let node: RocksNode

    init(_ node: RocksNode) { self.node = node }

    func add(to router: inout Router<HTTPRoute>) {
        router.add(.post, Self.template, for: .bench, HTTPRoute { append($0, $1) })
    }

    private func append(_ request: HTTPRequest, _ responder: Responder) {
        let command = Command(
            id: node.mintCommandID(),
            resultLifetime: Command.generatedIDLifetime,
            action: .appendRecord(AppendRecord(bytes: request.body))
        )
        let partition = node.partition(of: UserID(trusted: request.parameters["userId"] ?? ""))
        node.submitInline(command, to: partition) { outcome in
            switch outcome {
            case .completed(_, let index):
                let text = "{\"position\":\(index.raw)}"
                responder.respond(HTTPResponse(json: Array(text.utf8)))
            case .rejected(let error):
                responder.respond(HTTPResponse(status: error.status, json: error.body))
            case .unavailable, .outcomeUnknown:
                responder.respond(HTTPResponse(status: 503, json: Array("{}".utf8)))
            }
        }
    }
}
