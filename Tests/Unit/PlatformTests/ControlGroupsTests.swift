import Platform
import Testing

/// Tests the limits that are read from imitated control group files.
@Suite("Control groups")
struct ControlGroupsTests {
    private let unified = "30 25 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw"

    private func groups(_ own: String, mounts: String, _ files: [String: String]) -> ControlGroups {
        let all = files.merging(["/proc/self/cgroup": own, "/proc/self/mountinfo": mounts]) { $1 }
        return ControlGroups { all[$0]?.split(separator: "\n") ?? [] }
    }

    @Test("The lowest limit of nested version 2 groups applies, and the quota is rounded up")
    func nested() {
        let files = [
            "/cg/cpu.max": "800000 100000", "/cg/a/cpu.max": "250000 100000",
            "/cg/a/b:c/cpu.max": "max 100000", "/cg/other/cpu.max": "1000 100000",
            "/cg/a/memory.max": "4096", "/cg/a/b:c/memory.max": "max",
            "/cg/a/b:c/memory.high": "2048",
        ]
        let limits = groups("0::/a/b:c", mounts: unified, files)
        #expect(limits.cores == 3)
        #expect(limits.memoryBytes == 2_048)
        #expect(groups("0::/", mounts: unified, files).cores == 8)
    }

    @Test("Version 1 limits are found in a container that mounts only its own groups")
    func legacy() {
        let mounts = """
            \(unified)
            31 25 0:27 /pod /v1/cpu,cpuacct ro - cgroup cgroup rw,cpu,cpuacct
            32 25 0:28 /pod /v1/memory ro - cgroup cgroup rw,memory
            33 25 0:28 /other /v1/other ro - cgroup cgroup rw,memory
            """
        let files = [
            "/v1/cpu,cpuacct/cpu.cfs_quota_us": "-1", "/v1/cpu,cpuacct/cpu.cfs_period_us": "100000",
            "/v1/cpu,cpuacct/a/cpu.cfs_quota_us": "100000",
            "/v1/cpu,cpuacct/a/cpu.cfs_period_us": "50000",
            "/v1/memory/memory.limit_in_bytes": "4096", "/v1/other/memory.limit_in_bytes": "1",
            "/v1/memory/a/memory.limit_in_bytes": "9223372036854771712",
        ]
        let own = "3:cpuset:/\n2:cpu,cpuacct:/pod/a\n1:memory:/pod/a\n0::/"
        #expect(groups(own, mounts: mounts, files).cores == 2)
        #expect(groups(own, mounts: mounts, files).memoryBytes == 4_096)
    }

    @Test("Missing and malformed files impose no limit", arguments: ["", "0", "0::/", "1:cpu:/"])
    func malformed(own: String) {
        let files = ["/cg/cpu.max": "100 0", "/cg/memory.max": "much"]
        let limits = groups(own, mounts: "short line\n" + unified, files)
        #expect(limits.cores == nil)
        #expect(limits.memoryBytes == nil)
    }
}
