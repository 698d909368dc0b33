import GatewayCore
package import HTTPService
import Homeserver
import Keyspace
import MatrixModel
import MultiRaft
import Partitions
import Primitives

/// `POST /_warbler/bench/append/{userId}`, with `--bench` only: appends the body to the log of that user's partition
/// and answers `{"position": n}` once a majority has it on disk. So one partition's log can be measured against
/// the logs of others, through all that a message goes through: turn, chain, encryption, disks, peers, rows.
package struct AppendRoute: Sendable {
    static let template = "/_warbler/bench/append/{userId}"

    private let node: RocksNode

    package init(_ node: RocksNode) { self.node = node }

    package func add(to router: inout Router<HTTPRoute>) {
        router.add(.post, Self.template, for: .bench, HTTPRoute { append($0, $1) })
    }

    private func append(_ request: HTTPRequest, _ responder: Responder) {
        let command = Command(
            id: node.mintCommandID(),
            answerLifetime: Command.mintedLifetime,
            action: .appendRecord(AppendRecord(bytes: request.body))
        )
        let partition = node.map.partition(of: request.parameters["userId"] ?? "")
        node.bring(command, to: partition) { outcome in
            switch outcome {
            case .answered(_, let index):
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
