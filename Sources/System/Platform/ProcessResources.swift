import Glibc
import Synchronization

/// The cores and the memory that this process may use. Each is determined once, on first use.
package enum ProcessResources {
    /// A container without a quota sees all cores of its host, and each thread costs memory.
    private static let detectedCoresMax = 64

    private static let coreCount = Atomic(
        min(affinityCores, ControlGroups().cores ?? .max, detectedCoresMax)
    )

    /// The number of cores from which thread pools derive their sizes. It follows the CPU affinity
    /// and the quota of the control group. An assignment affects only pools that are created later.
    package static var cores: Int {
        get { coreCount.load(ordering: .relaxed) }
        set { coreCount.store(newValue, ordering: .relaxed) }
    }

    /// The memory of the machine or the limit of the control group, whichever is lower.
    package static let memoryBytes: Int = min(
        sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE)),
        ControlGroups().memoryBytes ?? .max
    )

    /// Returns the number of threads for jobs that each need a core and much memory. Beyond the
    /// first two threads, the jobs get at most half of the cores and an eighth of the memory.
    package static func threads(forJobsOfBytes bytes: Int) -> Int {
        max(2, min(cores / 2, memoryBytes / 8 / bytes))
    }

    private static var affinityCores: Int {
        let online = max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))
        let label = "Cpus_allowed:"
        let line = kernelFileLines("/proc/self/status").first { $0.hasPrefix(label) } ?? ""
        let digits: [Int] = line.dropFirst(label.count).compactMap(\.hexDigitValue)
        // The mask can include processors that are offline.
        return digits.isEmpty ? online : min(online, digits.reduce(0) { $0 + $1.nonzeroBitCount })
    }
}
