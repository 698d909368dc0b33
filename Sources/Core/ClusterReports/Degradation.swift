/// A problem that keeps a running node from serving its clients well, from the mildest to the most
/// severe. The raw value is the problem's bit in a `ServingReport`.
package enum Degradation: UInt8, Sendable, CaseIterable {
    /// An outside service or a log destination fails here, and works on most other nodes.
    case failingService = 128
    case outOfSpace = 1
    case faultyReplica = 2
    /// This problem ranks below the following ones, because a slow leader also causes it on the
    /// healthy nodes.
    case staleData = 4
    case slowNetwork = 8
    case stalledProcess = 16
    case slowDisk = 32
    /// A directory fails here, and works on most other nodes.
    case failingDirectory = 64

    /// The name in `/readyz`, in the cluster status and in the metrics.
    package var name: String {
        switch self {
        case .outOfSpace: "out_of_space"
        case .faultyReplica: "faulty_replica"
        case .staleData: "stale_data"
        case .slowNetwork: "slow_network"
        case .stalledProcess: "stalled_process"
        case .slowDisk: "slow_disk"
        case .failingService: "failing_service"
        case .failingDirectory: "failing_directory"
        }
    }

    /// Returns the problem that has this `name`, or nil if there is none.
    package static func named(_ name: String) -> Degradation? { allCases.first { $0.name == name } }

    /// A clause that describes the problem after the node has been named.
    package var text: String {
        switch self {
        case .outOfSpace: "its disk is nearly full"
        case .faultyReplica: "one of its replicas is out of service"
        case .staleData: "its data is too old to verify sessions"
        case .slowNetwork: "its network is slow or loses packets"
        case .stalledProcess: "its process stalls"
        case .slowDisk: "its disk is slow"
        case .failingService: "it cannot use a service that its peers can use"
        case .failingDirectory: "it cannot use one of its directories"
        }
    }

    /// The sentence that states what an administrator should do.
    package var remedy: String {
        switch self {
        case .outOfSpace: "Free disk space on the file system that contains the data directory."
        case .faultyReplica:
            "Check the node's log if the replica is not repaired automatically. For E-LOG-DIVERGED, "
                + "see `warbler guide Failures#nodes-restored-from-disk-images`."
        case .staleData: "Check the node's disk, CPU and network."
        case .slowNetwork: "Check the node's network connection."
        case .stalledProcess: "Check the node's CPU limits and memory."
        case .slowDisk: "Check the disk, or replace the node."
        case .failingService, .failingDirectory:
            "Repair the resource that the node's status lists under \"Problem\". The node then "
                + "becomes ready by itself."
        }
    }
}
