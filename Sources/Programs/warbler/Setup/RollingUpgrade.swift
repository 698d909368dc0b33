import ArgumentParser
import Configuration
import Glibc

/// The restart of this machine's running nodes with a new program, one node at a time.
///
/// Each node passes `cluster can-stop` before its restart and `cluster check` after it. If a node
/// fails, all nodes return to the previous program. The next run resumes an interrupted upgrade.
struct RollingUpgrade {
    let cluster: TrialCluster
    /// The time for which `cluster check` observes each node.
    let observeSeconds: Int

    private var marker: String { cluster.first.upgradeMarker }

    /// Installs the programs, and upgrades every node that runs an older `warblerd`.
    func run() throws {
        // After an interrupted upgrade, the kept programs are still the last ones that worked.
        let isResuming = try exists(marker) || runningNodes().contains(where: isOutdated)
        try Programs.install(for: cluster.first, replacingPrevious: !isResuming)
        for node in try runningNodes() {
            let needsRestart = try isOutdated(node)
            guard try needsRestart || wasRestarted(node) else { continue }
            if needsRestart {
                do { try runCluster(["can-stop", "--wait"], on: node) } catch { throw try giveUp() }
                if !exists(marker) { try writeFile("", to: marker, mode: 0o600) }
            }
            let url = try node.configuration().listen[0].localURL
            Terminal.show("\(needsRestart ? "Upgrading" : "Checking") the node at \(url).")
            do {
                if needsRestart { try restart(node) }
                try runCluster(["check", "--observe", "\(observeSeconds)"], on: node)
            } catch {
                // A command that throws an exit status has already printed its reason.
                if !(error is ExitCode) { Terminal.printError("\(error)") }
                throw try rollBack(failed: node)
            }
        }
        unlink(marker)
    }

    /// Returns the nodes that the gate can reach. `startOrRestart` restarts one without a socket.
    private func runningNodes() throws -> [Installation] {
        try cluster.nodes.filter { $0.isConfigured && $0.runningProcess != nil }
            .filter { exists(try $0.configuration().adminSocketPath) }
    }

    private func isOutdated(_ node: Installation) throws -> Bool {
        try Programs.installationTime(for: node) > node.configuration().startTime
    }

    /// Returns whether the node has started since the upgrade began.
    private func wasRestarted(_ node: Installation) throws -> Bool {
        try exists(marker) && node.configuration().startTime > modificationTime(marker)
    }

    /// Returns the error for a node that cannot be stopped. A rollback would have to stop one too.
    private func giveUp() throws -> SetupError {
        if !exists(marker) { _ = try Programs.restorePrevious(for: cluster.first) }
        return SetupError(
            "The upgrade \(exists(marker) ? "is incomplete" : "did not begin"), because a node "
                + "cannot be stopped safely. Repair the cluster and run the command again, or "
                + "accept downtime and run `\(cluster.first.setupCommand) --stop` first."
        )
    }

    /// Restores the previous programs and returns the error that describes the resulting state.
    private func rollBack(failed: Installation) throws -> SetupError {
        guard try Programs.restorePrevious(for: cluster.first) else {
            return SetupError(
                "The upgrade failed. Do not upgrade another node. Install the previous version "
                    + "and restart this node, as `warbler guide Upgrade#roll-back` describes."
            )
        }
        Terminal.printError("The upgrade failed. Rolling back.")
        // The failed node may be down or faulty, which would block the gate.
        try restart(failed)
        for node in try runningNodes().filter(wasRestarted)
        where node.directory != failed.directory {
            try runCluster(["can-stop", "--wait"], on: node)
            try restart(node)
        }
        unlink(marker)
        return SetupError(
            "The upgrade failed and was rolled back. The previous version is running again. Do not "
                + "upgrade another node. To find the cause, run `\(failed.setupCommand) --logs`."
        )
    }

    private func restart(_ node: Installation) throws {
        let configuration = try node.configuration()
        try node.stop()
        try node.startOrRestart(configuration, quietly: true)
        try node.waitUntilReady(configuration)
    }

    private func runCluster(_ words: [String], on node: Installation) throws {
        let socket = try node.configuration().adminSocketPath
        var command = try Warbler.parseAsRoot(["cluster"] + words + ["--socket", socket])
        try command.run()
    }
}
