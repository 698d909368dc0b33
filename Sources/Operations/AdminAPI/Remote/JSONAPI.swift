import AdminProtocol
import HTTPService
import MatrixModel
import Primitives

/// The mapping between admin commands and the HTTP messages of the JSON API. See
/// `Specs/Operate/Administer.md#admin-api`.
enum JSONAPI {
    static let prefix = "/_warbler/admin/v1/"

    /// Parses the request for a command. An empty body means that there are no arguments.
    ///
    /// Unknown arguments are rejected, because ignoring a misspelled one could widen the command's
    /// effect.
    static func request(_ name: String, body: [UInt8]) throws(AdminFailure) -> AdminRequest {
        guard let signature = CommandSignature.all[name] else {
            throw AdminFailure(
                .adminCommand,
                "This node has no such command. \(prefix)openapi.json lists the commands."
            )
        }
        if body.isEmpty { return AdminRequest(command: name) }
        let arguments: JSONValue
        do { arguments = try JSONValue(adminText: body) } catch {
            throw .badArgument("The request body is not valid JSON: \(error)")
        }
        guard let members = arguments.members else {
            throw .badArgument("The request body must be a JSON object.")
        }
        let known = signature.request.value["properties"]?.members?.map(\.key) ?? []
        guard members.allSatisfy({ known.contains($0.key) }) else {
            let names = known.isEmpty ? "none" : known.joined(separator: ", ")
            throw .badArgument("The request has an unknown argument. \(name) accepts: \(names).")
        }
        return AdminRequest(command: name, arguments: arguments)
    }

    /// Returns the HTTP response for the result or the failure of a command.
    static func response(to name: String, _ reply: AdminReply) -> HTTPResponse {
        let (status, body): (Int, JSONValue)
        switch reply {
        case .result(let value), .progress(let value):
            let isPending =
                CommandSignature.all[name]?.isApprovable == true
                && (try? value.decode(ApprovalResponse.self, isReply: true)) != nil
            (status, body) = (isPending ? 202 : 200, value)
        case .failure(let failure):
            // The HTTP server and the authentication report their errors in this form too.
            body = ["errcode": .string(failure.code), "error": .string(failure.message)]
            status = Self.status(of: failure)
        }
        var response = HTTPResponse(status: status, json: Array(body.json().utf8))
        response.headers.append(HTTPHeader("Cache-Control", "no-store"))
        if status == 503 { response.headers.append(HTTPHeader("Retry-After", "2")) }
        // The response can contain a password or a token.
        response.allowsCompression = false
        return response
    }

    private static func status(of failure: AdminFailure) -> Int {
        switch failure.errorCode {
        case .adminArgument: 400
        case .accessDenied: 403
        case .adminCommand: 404
        case .adminUnknown, .diskCorrupt: 500
        case .clusterQuorum, .nodeReplay: 503
        case .diskLow: 507
        default:
            switch MatrixErrorCode(rawValue: failure.code) {
            // The gateway uses `M_UNKNOWN` for a write or a read that the cluster did not confirm.
            case .unknown?: 503
            case .userInUse?, nil: 409
            case let code?: code.status
            }
        }
    }
}
