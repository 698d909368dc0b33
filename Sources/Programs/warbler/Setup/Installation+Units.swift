import BackupFormat
import Configuration
import KeyFiles
import Platform

/// The additions to the systemd unit. Each has a file of its own, which earlier releases leave alone.
extension Installation {
    private static let backupOverride = parent(of: unitOverride) + "/setup-backups.conf"
    private static let keyOverride = parent(of: unitOverride) + "/setup-root-key.conf"
    private static let keyUnit = "/etc/systemd/system/warbler-root-key.service"
    /// The files that `warbler setup` writes for systemd.
    static let unitFiles = [unitOverride, backupOverride, keyOverride, keyUnit]

    /// Lets the service write to the backup targets that are directories, and keeps earlier ones.
    ///
    /// - Returns: Whether the unit has changed. A running service then needs a restart.
    @discardableResult
    func allowWrites(toBackups targets: [String]) throws -> Bool {
        guard usesSystemd else { return false }
        var lines = readText(Self.backupOverride).split(separator: "\n").dropFirst().map { "\($0)" }
        for target in targets where RecoveryFile.remote(of: target) == nil {
            let path = fullPath(target).replacing("\\", with: "\\\\").replacing("\"", with: "\\\"")
            // With the hyphen, the service also starts if the directory is missing.
            let line = "ReadWritePaths=\"-\(path.replacing("%", with: "%%"))\""
            if !lines.contains(line), !path.contains(where: \.isNewline) { lines.append(line) }
        }
        guard !lines.isEmpty else { return false }
        return try writeUnit(
            "[Service]\n" + lines.map { $0 + "\n" }.joined(),
            to: Self.backupOverride
        )
    }

    /// Lets systemd unseal a sealed root key before the service starts. The sandbox of the service
    /// denies access to the TPM, so this needs another unit.
    func installKeyUnit(for configuration: Configuration) throws {
        guard let key = SealedRootKey(at: configuration.keys.path) else { return }
        let words = key.unsealCommand.map {
            "'" + $0.replacing("$", with: "$$").replacing("%", with: "%%") + "'"
        }
        let variable = SealedRootKey.deviceVariable
        let device = environmentValue(variable).map { "Environment=\"\(variable)=\($0)\"" }
        let earlier = readText(Self.keyUnit).split(separator: "\n").first { $0.contains(variable) }
        let unit = """
            [Unit]
            Description=Unseal the root key of Warbler
            After=tpm2.target
            ConditionPathExists=!\(configuration.keys.path)

            [Service]
            Type=oneshot
            ExecStart=\(words.joined(separator: " "))
            \(device ?? String(earlier ?? ""))

            """
        try writeUnit(unit, to: Self.keyUnit)
        let name = "warbler-root-key.service"
        try writeUnit("[Unit]\nWants=\(name)\nAfter=\(name)\n", to: Self.keyOverride)
    }

    /// Writes a file for systemd unless it has this text, and returns whether it has changed.
    @discardableResult
    func writeUnit(_ text: String, to path: String) throws -> Bool {
        guard text != readText(path) else { return false }
        try createDirectories(parent(of: path))
        try writeFile(text, to: path, mode: 0o644)
        try runTool(["systemctl", "daemon-reload"])
        return true
    }
}
