import Accounts
import AuditService
import BackupService
import ClusterReports
import ClusterService
import Configuration
import Egress
import GatewayCore
import IdentityProviders
import Integrations
import Monitoring
import MultiRaft
import NodeStorage
import Platform
import Primitives
import PushDelivery

/// Declares the resources on which the requests and jobs of a node depend.
///
/// Email has no probe, because other nodes send overdue messages and an alert reports the failure.
extension Service {
    /// Returns the probes of the log destinations and the files on this machine.
    func localProbes(_ core: Core) -> [ResourceProbe] {
        let data = configuration.data.directory
        var probes = log.probes + [ResourceProbe.directory("of the node's data", at: data)]
        probes += ["log", "state", "keys"].map { .directory($0, at: "\(data)/\($0)") }
        probes += ["media", "thumbnails"].map {
            .directory($0, at: "\(data)/\($0)", subdirectory: "incoming")
        }
        probes.append(.directory("search-index", at: data + "/search-index", isOptional: true))
        probes.append(
            ResourceProbe("the uploaded files", .outOfSpace, hasOwnAlert: true) {
                guard core.replicator.isMissingFiles, !core.disk.hasSpaceForCopies else { return }
                throw ResourceProbe.Failure("no space for copies")
            }
        )
        // Raft cannot tell two histories apart if restored disk images have reused its terms.
        probes.append(
            ResourceProbe("its data", .failingDirectory) {
                guard core.view.auditMonitor.isOutvoted(core.node.number) else { return }
                throw ResourceProbe.Failure(
                    "the other nodes have another history, E-AUDIT-DIVERGED"
                )
            }
        )
        if let directory = configuration.webClient.directory {
            probes.append(
                .file("the web client's files", at: directory + "/index.html", .failingDirectory)
            )
        }
        // The node keeps serving with the certificate that it has loaded.
        if let path = configuration.listen.compactMap(\.tlsCertificateFile).first {
            probes.append(.file("the TLS certificate file", at: path, nil))
        }
        return probes
    }

    /// Returns the probes of the services to which jobs send data.
    func receiverProbes(
        _ core: Core,
        _ shipper: BackupShipper,
        _ audit: AuditService,
        _ pushing: PushService,
        _ egress: EgressClient
    ) -> [ResourceProbe] {
        [
            .afterFailure(
                "a backup target",
                hasOwnAlert: true,
                services: { try shipper.targetsToCheck() },
                check: { try shipper.check(target: $0) }
            ),
            .afterFailure(
                "the audit log's syslog receiver",
                hasOwnAlert: false,
                services: { try audit.syslogReceivers() },
                check: { _ in try audit.checkSyslogReceiver() }
            ),
            .afterFailure(
                "the server of an integration",
                hasOwnAlert: true,
                services: {
                    let all = core.node.isSingleNode ? [] : core.gateway.integrations.readable
                    return try core.gateway.reading.receivers(of: all ?? [])
                },
                check: { try egress.reach(serverOf: $0) }
            ),
            // Users choose their gateways, and must not be able to move a node's clients.
            ResourceProbe("a push gateway", nil) {
                if pushing.hasOutage { throw ResourceProbe.Failure("no response") }
            },
        ]
    }

    /// Returns the probes of the services that requests use.
    func serviceProbes(
        _ core: Core,
        _ store: MediaStore,
        _ revalidation: ProviderSync?
    ) -> [ResourceProbe] {
        var probes = [
            ResourceProbe("the media store", hasOwnAlert: true) { try store.checkReachable() }
        ]
        if let ldap = core.accounts.ldap {
            probes.append(
                ResourceProbe("the LDAP directory", hasOwnAlert: true) { try ldap.probe() }
            )
        }
        for id in configuration.openIDProviders.map(\.id) {
            guard let client = core.accounts.providers[id] else { continue }
            probes.append(
                ResourceProbe("the OIDC provider \(id)") {
                    try blocking { try await client.probe() }
                }
            )
        }
        if let revalidation {
            probes.append(
                ResourceProbe("OIDC to revalidate users", nil) {
                    [leads = core.maintenance.leadership] in
                    guard leads.leads(.control), case .failed? = revalidation.problem else {
                        return
                    }
                    throw ResourceProbe.Failure("see the node's log")
                }
            )
        }
        return probes
    }
}
