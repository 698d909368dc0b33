package import AdminProtocol
import Configuration
package import Primitives

/// A value that was collected for the checks, or the reason why it is missing.
package typealias Collected<Value> = Result<Value, NotRun>

/// The inputs of all checks, collected at one time on one machine.
package struct DoctorSnapshot: Sendable {
    let now: WallTime
    /// The settings of the running node or, if it is not running, those of its file.
    let configuration: Collected<Configuration>
    /// The settings that the node would read at its next start.
    let nextConfiguration: Collected<Result<Configuration, ConfigurationErrors>>
    let dataDirectory: Collected<DataDirectory>
    let mounts: Collected<MountTable>
    /// The swap areas to which the node's memory can be written without encryption.
    let plainSwapAreas: Collected<[String]>
    let keyFiles: Collected<[KeyFile]>
    let certificate: Collected<Certificate>

    // The remaining values come from a running node.

    /// The reasons why the node does not serve all requests, as sentences.
    package var nodeProblems: Collected<[String]>
    package var process: Collected<Process>
    /// The validity period of the certificate that the node has loaded, if there is one.
    package var servedCertificate: Validity?
    package var accounts: Collected<Accounts>
    package var cluster: Collected<Cluster>
    package var backups: Collected<[Backup]>
    package var mediaStore: Collected<MediaStoreStatus>
    /// The number of integrations that are failing or have events that are set aside.
    package var failingIntegrations: Collected<Int>
    /// The reason why the SMTP server was unusable in the last attempt, or nil if it was usable.
    package var smtpProblem: Collected<String?>

    struct DataDirectory: Sendable {
        /// The absolute path without symbolic links.
        let path: String
        let permissions: UInt32
        let device: UInt64
        let freeBytes, totalBytes: UInt64
    }

    /// The file of the root key or of a TLS private key.
    struct KeyFile: Sendable {
        let path: String
        let isRootKey: Bool
        /// The device of the file system, or nil if the file cannot be read.
        let device: UInt64?
        /// The reason why other users can access the file, if they can.
        let exposure: String?
    }

    /// The certificate file of the TLS listeners.
    enum Certificate: Sendable {
        case unreadable(path: String)
        case readable(Validity, hostNames: [String], addresses: [IPAddress])
    }

    /// The validity period of a certificate.
    package struct Validity: Sendable {
        let begin, end: WallTime

        /// Creates a period from times in seconds since the Unix epoch.
        package init(beginSeconds: Int, endSeconds: Int) {
            begin = WallTime(milliseconds: UInt64(clamping: beginSeconds) * 1_000)
            end = WallTime(milliseconds: UInt64(clamping: endSeconds) * 1_000)
        }
    }

    /// The identity and the limits of the node's process.
    package struct Process: Sendable {
        let isRoot: Bool
        let openFilesMax: UInt64
    }

    /// The numbers of accounts that have administrative roles and are not deactivated.
    package struct Accounts: Sendable {
        package var privileged = 0
        package var privilegedWithoutMFA = 0
        /// The owners that are neither locked nor suspended.
        package var activeOwners = 0
        /// The external accounts that are not deactivated.
        package var external = 0
        /// The number of administrators who have no eligible approver.
        package var withoutApprover = 0
        /// Their user IDs. The list is empty if the caller may not list roles.
        package var namesWithoutApprover: [String] = []
        package init() {}
    }

    /// This node's view of the cluster.
    package struct Cluster: Sendable {
        package var ownName: String?
        package var nodeCount = 0
        package var downNodes: [String] = []
        /// The difference between the clock of each running node and the median of the clocks.
        package var clockOffsets: [(node: String, milliseconds: Int64?)] = []
        /// Nil while this node is waiting for its replicas.
        package var hasQuorum: Bool?
        package var failureTolerance: Int?
        /// The names of the shared settings that have another value on another node.
        package var differingSettings: [String] = []
        /// The nodes that have not sent their settings.
        package var nodesWithoutSettings: [String] = []
        package init() {}
    }

    /// A backup target.
    package struct Backup: Sendable {
        /// An absolute path without symbolic links, or an rclone remote.
        let target: String
        package var isStalled = false
        /// The reason why a node may be able to destroy the backup, or nil if it cannot.
        package var missingProtection: String? = "it has not been tested"
        /// Whether the server's own restore drill has completed at least once.
        package var hasBeenDrilled = false
        /// Whether the last restore drill failed or the next one is overdue.
        package var hasDrillProblem = false
        /// The time of the last drill with the recovery key, if that drill succeeded.
        package var recoveryKeyTestedAt: WallTime?
        package init(target: String) { self.target = target }
    }
}
