package import AdminProtocol
import BackupService
import ClusterService
import Configuration
import GatewayCore
import Homeserver
package import MatrixModel
import Monitoring
import Platform

/// The table that binds each command definition to its handler.
///
/// Each feature with admin commands has a method `addFEATURE`, which the generated `addFeatures` calls.
package struct CommandHandlers: Sendable {
    package static let shared = CommandHandlers()

    /// The names of the commands that have a handler.
    package var names: Set<String> { Set(byName.keys) }

    /// A handler that is bound to its decoded request.
    package typealias Call = (CommandContext) throws -> JSONValue

    private var byName: [String: @Sendable (inout JSONValue) throws -> Call] = [:]

    private init() { addFeatures() }

    /// Decodes a request and binds it to its handler.
    ///
    /// The returned request contains the re-encoded arguments, so that authorization and auditing
    /// read exactly the values that the handler receives. An invalid request is returned unchanged,
    /// because it must still be authorized and audited, and its call only throws the error.
    package func bind(_ request: AdminRequest) -> (AdminRequest, Call) {
        var request = request
        do {
            guard let decode = byName[request.command] else {
                throw AdminFailure.unknownCommand(request.command)
            }
            let call = try decode(&request.arguments)
            return (request, call)
        } catch { return (request, { _ in throw error }) }
    }

    mutating func add<Request: SendableMetatype, Response: SendableMetatype>(
        _ key: CommandKey<Request, Response>,
        _ handler: @escaping @Sendable (CommandContext, Request) throws -> Response
    ) {
        byName[CommandCatalogue.shared[keyPath: key].rule.name] = {
            arguments in
            let request = try arguments.decode(Request.self)
            arguments = JSONValue(encoding: request)
            return { JSONValue(encoding: try handler($0, request)) }
        }
    }

    mutating func add<Response: SendableMetatype>(
        _ key: CommandKey<NoArguments, Response>,
        _ handler: @escaping @Sendable (CommandContext) throws -> Response
    ) {
        add(key) { context, _ in try handler(context) }
    }
}

/// The caller of a command and the services that its handler can use.
///
/// Access to a service that has not started yet throws `AdminDispatcher.notReady`.
package struct CommandContext {
    let dispatcher: AdminDispatcher
    let ready: AdminCommands?
    let caller: AdminCaller
    /// The role with which the caller acts. It is `owner` on the local socket.
    let role: Role
    /// Whether the command runs on a node that reaches no quorum, and is audited on that node.
    let isIsolated: Bool
    let passedFile: Int32?
    let progress: (JSONValue) -> Void

    var server: AdminCommands { get throws { try started(ready) } }
    var view: ClusterView { get throws { try started(dispatcher.view.withLock { $0 }) } }
    var recovery: ClusterRecovery {
        get throws { try started(dispatcher.recovery.withLock { $0 }) }
    }

    /// The stored policies of the local replica, or none while the node starts.
    var storedPolicies: [Policy: [String]] { ready?.gateway.policies.current.stored ?? [:] }

    private func started<Service>(_ service: Service?) throws -> Service {
        guard let service else { throw dispatcher.notReady }
        return service
    }

    func status() throws -> StatusResponse {
        var status = try ready?.status() ?? dispatcher.health.report
        status.cluster = try? dispatcher.view.withLock { $0 }?.summary()
        let alerts = dispatcher.alerts.firing(withDetections: role.has(.readSecurity))
        status.alerts = alerts.isEmpty ? nil : alerts
        let failures = dispatcher.alerts.probes.failures
        status.failedProbes = failures.isEmpty ? nil : failures
        return status
    }

    func clusterStatus(_ request: ClusterStatusRequest) throws -> ClusterStatusResponse {
        var status = try view.status(isQuick: request.quick == true)
        status.ldap = ready?.providerSync?.statusText
        // An unreadable replica must not hide the state of the nodes.
        status.regions = try? ready.flatMap(RegionReporter.init)?.regions()
        return status
    }
}
