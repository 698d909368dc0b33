import Homeserver
import Partitions
import MultiRaft
import Primitives
import Projections

/// Linearisable read barriers (ReadIndex). Every client request begins with one.
extension Simulation {
    /// Starts a read on a node and records the true commit index, which only the simulation knows.
    func read(_ number: Int) throws {
        // A read wakes a quiesced leader, and the leader must converge without that help.
        guard !isHealed else { return }
        events.add(
            .read(node: number),
            at: now + machineRandom.within(Span.milliseconds(20)...Span.milliseconds(300))
        )
        guard let process = nodes[number].process, process.readPath != nil else { return }
        // Barriers refresh a replica and would hide stale local reads, so most reads are local.
        if options.regions != nil, machineRandom.happens(.perMille(800)) {
            let client = machineRandom.below(population.clients.count)
            return try readLocally(machineRandom.one(of: map.all), at: number, by: client)
        }
        let slot = machineRandom.below(histories.count)
        process.read(
            slots.partitions[slot],
            knowing: histories[slot].lastCommitted,
            cutCount: histories[slot].cuts.count
        )
        wake(number)
    }

    /// Checks that a node begins to serve no older state than it has served before, and records
    /// the state that it serves now. Without regions, every read has a barrier, which `check` covers.
    func checkServedState(at number: Int, isStarting: Bool) throws(Violation) {
        let machine = nodes[number]
        guard let node = machine.process?.node, machine.process?.readPath != nil,
            node.topology.isMultiRegion
        else { return }
        for (slot, partition) in slots.partitions.enumerated() {
            let (applied, served) = (machine.applied[slot], machine.served[slot])
            machine.served[slot] = max(applied, served)
            guard isStarting, applied < served,
                !node.faults.contains(where: { $0.partition == partition })
            else { continue }
            throw Violation(
                "a node serves no older state than it has served",
                "node \(machine.id) started with \(partition) at \(applied), but had served \(served)"
            )
        }
    }

    func check(_ read: NodeOutput.Read, at number: Int) throws {
        let slot = slots[read.partition]
        if read.isConfirmed { progress.lastReads[number] = now }
        let known = histories[slot].cuts[read.cutCount...].reduce(read.known, min)
        // If the read is not confirmed, the client is asked to retry.
        guard read.isConfirmed, nodes[number].applied[slot] < known else { return }
        throw Violation(
            "a linearizable read sees all earlier commits",
            "node \(nodes[number].id) served a read of \(read.partition) at "
                + "\(nodes[number].applied[slot]), but \(known) was already committed"
        )
    }
}
