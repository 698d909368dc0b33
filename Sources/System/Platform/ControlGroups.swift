/// The CPU and memory limits that control groups of version 1 or 2 impose on this process.
///
/// The lowest limit of the process's group and its visible ancestors applies. A file that is missing
/// or malformed imposes no limit.
package struct ControlGroups {
    private let readLines: (_ path: String) -> [Substring]

    /// - Parameter readLines: Returns the lines of a file, or none if it cannot be read.
    package init(readLines: @escaping (_ path: String) -> [Substring] = kernelFileLines) {
        self.readLines = readLines
    }

    /// The CPU quota, rounded up to whole cores.
    package var cores: Int? {
        directories(of: "cpu").compactMap { directory -> Int? in
            let values = numbers(in: directory, "cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us")
            // Without a quota, only the period is a positive number.
            return values.count == 2 ? (values[0] - 1) / values[1] + 1 : nil
        }.min()
    }

    /// The memory above which the kernel throttles or kills the process.
    package var memoryBytes: Int? {
        directories(of: "memory").flatMap {
            numbers(in: $0, "memory.max", "memory.high", "memory.limit_in_bytes")
        }.min()
    }

    /// Returns the positive numbers in the files, in order.
    private func numbers(in directory: String, _ files: String...) -> [Int] {
        let lines: [Substring] = files.flatMap { readLines("\(directory)/\($0)") }
        return lines.flatMap { $0.split(separator: " ") }.compactMap { Int($0) }.filter { $0 > 0 }
    }

    /// Returns the directories of the process's group and of its ancestors.
    private func directories(of controller: Substring) -> [String] {
        // The format is `ID:CONTROLLERS:PATH`, without controllers for version 2.
        let groups: [[Substring]] = readLines("/proc/self/cgroup")
            .map { $0.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false) }
            .filter { $0.count == 3 }
        let legacy = groups.first { $0[1].split(separator: ",").contains(controller) }
        guard let group = legacy ?? groups.first(where: { $0[1].isEmpty }) else { return [] }
        let path = group[2].split(separator: "/")
        return readLines("/proc/self/mountinfo").flatMap { line -> [String] in
            // The format is `ID PARENT DEVICE ROOT MOUNT-POINT ... TYPE SOURCE OPTIONS`.
            let fields = line.split(separator: " ")
            guard fields.count >= 10 else { return [] }
            let type = fields[fields.count - 3]
            let hasController = fields[fields.count - 1].split(separator: ",").contains(controller)
            // A container can mount only its own part of the hierarchy.
            let root = fields[3].split(separator: "/")
            guard legacy == nil ? type == "cgroup2" : type == "cgroup" && hasController,
                path.starts(with: root)
            else { return [] }
            return (root.count...path.count).map { depth in
                path[root.count..<depth].reduce(String(fields[4])) { "\($0)/\($1)" }
            }
        }
    }
}
