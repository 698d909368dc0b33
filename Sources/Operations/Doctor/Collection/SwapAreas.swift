import Glibc

/// A search for swap areas that store memory on a disk without encryption.
enum SwapAreas {
    /// The deepest stack of block devices that is followed, such as LVM on LUKS on RAID.
    private static let deviceDepthMax = 4

    /// Returns the paths of the unencrypted swap areas that this process can use.
    static func unencrypted() -> Collected<[String]> {
        guard !isSwappingForbidden else { return .success([]) }
        return kernelFile("/proc/swaps").map { text in
            text.split(separator: "\n").dropFirst().compactMap { line in
                let fields = line.split(whereSeparator: \.isWhitespace)
                guard fields.count > 1 else { return nil }
                let path = MountTable.unescaped(fields[0])
                return isProtected(path, isFile: fields[1] == "file") ? nil : path
            }
        }
    }

    /// Whether the control group of this process may not swap, as with `MemorySwapMax=0`.
    private static var isSwappingForbidden: Bool {
        let groups = (try? kernelFile("/proc/self/cgroup").get()) ?? ""
        guard let group = groups.split(separator: "\n").first(where: { $0.hasPrefix("0::") })
        else { return false }
        let path = "/sys/fs/cgroup\(group.dropFirst(3))/memory.swap.max"
        return (try? kernelFile(path).get()) == "0\n"
    }

    private static func isProtected(_ path: String, isFile: Bool) -> Bool {
        guard isFile else {
            let name = path.split(separator: "/").last ?? ""
            // A zram device is compressed memory and not a disk.
            return name.hasPrefix("zram") || isEncrypted("/sys/class/block/\(name)")
        }
        let mounts = MountTable((try? kernelFile("/proc/self/mountinfo").get()) ?? "")
        return mounts.mount(of: path).map { isEncrypted("/sys/dev/block/\($0.device)") } ?? false
    }

    /// Returns whether a block device is a dm-crypt device, or is stored only on such devices.
    ///
    /// - Parameter device: The directory of the device under `/sys`.
    private static func isEncrypted(_ device: String, depth: Int = 0) -> Bool {
        if (try? kernelFile(device + "/dm/uuid").get())?.hasPrefix("CRYPT-") == true { return true }
        var lower = glob_t()
        defer { globfree(&lower) }
        guard depth < deviceDepthMax, glob(device + "/slaves/*", 0, nil, &lower) == 0 else {
            return false
        }
        return (0..<Int(lower.gl_pathc)).allSatisfy { index in
            lower.gl_pathv[index].map { isEncrypted(String(cString: $0), depth: depth + 1) }
                ?? false
        }
    }
}
