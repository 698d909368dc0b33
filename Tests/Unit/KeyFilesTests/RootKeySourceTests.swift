import Encryption
import Glibc
import KeyFiles
import Primitives
import Testing

/// Tests of loading the root key from a file, a command or an environment variable.
@Suite("Root key sources")
struct RootKeySourceTests {
    private let directory = TemporaryDirectory()
    private let key = (0..<32).map { UInt8($0 * 7) }
    private var separateDevicePolicy: RootKeyPolicy { RootKeyPolicy(dataDirectory: "/proc") }

    private func code(_ body: () throws -> Void) -> ErrorCode? {
        do { try body() } catch { return (error as? KeyError)?.code }
        return nil
    }

    @Test("A key file is read as hexadecimal, base64 or raw bytes")
    func forms() throws {
        let hex = RootKeyText.encode(key)
        let base64 = Array("AAcOFRwjKjE4P0ZNVFtiaXB3foWMk5qhqK+2vcTL0tk=\n".utf8)
        let spaced: [UInt8] = [0x20] + hex + [0x0D, 0x0A]
        let forms: [[UInt8]] = [hex, spaced, base64, Array(base64.dropLast(2)), key]
        for form in forms {
            directory.write("root", form)
            let loaded = try RootKeySource.file(path: directory.file("root")).load(
                separateDevicePolicy
            )
            #expect(loaded.secret.exposedBytes == key)
            #expect(loaded.warnings.isEmpty)
        }
    }

    @Test("A key file that is missing, malformed or a directory is rejected")
    func noKey() {
        let source = RootKeySource.file(path: directory.file("root"))
        #expect(code { _ = try source.load(separateDevicePolicy) } == .keyUnreadable)
        let others: [[UInt8]] = [[], Array(key.dropLast()), key + [1], Array("a horse".utf8)]
        for bytes in others {
            directory.write("root", bytes)
            #expect(code { _ = try source.load(separateDevicePolicy) } == .keyUnreadable)
        }
        let directorySource = RootKeySource.file(path: directory.path)
        #expect(code { _ = try directorySource.load(separateDevicePolicy) } == .keyUnreadable)
    }

    @Test(
        "A key file that other users can read is rejected",
        arguments: [0o640, 0o604, 0o644, 0o660] as [mode_t]
    )
    func exposed(mode: mode_t) {
        directory.write("root", RootKeyText.encode(key), mode: mode)
        // Mode 0640 is valid if root owns the file.
        if mode == 0o640, geteuid() == 0 { chown(directory.file("root"), 1, 1) }
        let source = RootKeySource.file(path: directory.file("root"))
        #expect(code { _ = try source.load(separateDevicePolicy) } == .keyPermissions)
    }

    @Test(
        "A key on the same device as the data causes a warning, or an error if the policy requires it"
    )
    func sameDeviceAsData() throws {
        directory.write("root", RootKeyText.encode(key))
        let source = RootKeySource.file(path: directory.file("root"))
        var policy = RootKeyPolicy(dataDirectory: directory.path)
        #expect(try source.load(policy).warnings.map(\.code) == [.keySameFilesystem])
        policy.requiresSeparateDevice = true
        #expect(code { _ = try source.load(policy) } == .keySameFilesystem)
    }

    @Test("A key command must print the key, and is rejected if it fails, hangs or prints too much")
    func command() throws {
        let text = String(decoding: RootKeyText.encode(key), as: UTF8.self)
        let loaded = try RootKeySource.command(["printf", text]).load(separateDevicePolicy)
        #expect(loaded.secret.exposedBytes == key)
        var policy = separateDevicePolicy
        policy.commandSeconds = 1
        let broken: [[String]] = [
            [], ["false"], ["warbler-no-such-program"],
            ["sh", "-c", "echo \(text.dropLast()); exit 3"],
            ["sh", "-c", "kill -9 $$"], ["sleep", "60"], ["yes"],
        ]
        for arguments in broken {
            #expect(
                code { _ = try RootKeySource.command(arguments).load(policy) }
                    == .keyProvider
            )
        }
        #expect(
            code { _ = try RootKeySource.command(["true"]).load(policy) } == .keyUnreadable
        )
    }

    @Test("A key command receives only the listed environment variables")
    func commandEnvironment() throws {
        let text = String(decoding: RootKeyText.encode(key).dropLast(), as: UTF8.self)
        let names: [String] = ["HOME", "USER", "PWD", "LANG"]
        let variable = try #require(names.first { getenv($0) != nil })
        let arguments = ["sh", "-c", "test -n \"$\(variable)\" && printf \(text)"]
        let seen = RootKeySource.command(arguments, passing: [variable])
        #expect(try seen.load(separateDevicePolicy).secret.exposedBytes == key)
        if variable != "PWD" {  // The shell sets PWD itself.
            let unseen = RootKeySource.command(arguments)
            #expect(code { _ = try unseen.load(separateDevicePolicy) } == .keyProvider)
        }
    }

    @Test("An environment variable supplies the key once and is then unset")
    func environment() throws {
        let text = String(decoding: RootKeyText.encode(key), as: UTF8.self)
        setenv("WARBLER_TEST_ROOT", text, 1)
        let source = RootKeySource.environment(variable: "WARBLER_TEST_ROOT")
        #expect(try source.load(separateDevicePolicy).secret.exposedBytes == key)
        #expect(getenv("WARBLER_TEST_ROOT") == nil)
        #expect(code { _ = try source.load(separateDevicePolicy) } == .keyUnreadable)
    }

    @Test("A new key file is private, random and never overwritten")
    func create() throws {
        try RootKeySource.createFile(at: directory.file("root"))
        let bytes = try #require(directory.read("root"))
        #expect(bytes.count == 65)
        let source = RootKeySource.file(path: directory.file("root"))
        _ = try source.load(separateDevicePolicy)
        #expect(
            code { try RootKeySource.createFile(at: directory.file("root")) } == .keyUnreadable
        )
        #expect(directory.read("root") == bytes)
        try RootKeySource.createFile(at: directory.file("root2"))
        #expect(directory.read("root2") != bytes)
    }

    @Test("Entropy returns the requested number of bytes and does not repeat")
    func entropy() {
        #expect(Entropy.bytes(0).isEmpty)
        #expect(Entropy.bytes(100).count == 100)
        #expect(Entropy.bytes(16) != Entropy.bytes(16))
        #expect(Entropy.u64() != Entropy.u64())
    }
}
