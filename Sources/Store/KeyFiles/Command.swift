internal import Encryption
internal import Glibc
internal import Platform
internal import Primitives

struct CommandFailure: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}

/// A runner that captures a program's output, with a timeout and without a shell or standard input.
enum Command {
    /// Runs a program and returns its standard output.
    ///
    /// - Parameter arguments: The program, looked up in `PATH`, and its arguments.
    /// - Parameter seconds: The time after which the program is killed.
    /// - Parameter limit: The maximum output in bytes. More output is an error.
    static func output(
        of arguments: [String],
        environment: [String],
        seconds: Int,
        limit: Int
    ) throws(CommandFailure) -> [UInt8] {
        guard let program = arguments.first else {
            throw CommandFailure("no command is configured")
        }
        let (process, output): (Subprocess, Int32)
        do throws(Subprocess.Failure) {
            (process, output) = try Subprocess.startPiped(
                arguments,
                environment: environment,
                input: .null
            )
        } catch { throw CommandFailure(error.description) }
        defer { close(output) }
        var bytes: [UInt8]
        do throws(CommandFailure) {
            bytes = try drain(output, seconds: seconds, limit: limit)
        } catch {
            process.send(SIGKILL)
            process.wait()
            throw error
        }
        let status = process.wait()
        guard status == .exited(0) else {
            // The output of a failed program can contain part of a key.
            Cipher.wipe(&bytes)
            throw CommandFailure("\(program) \(status)")
        }
        return bytes
    }

    private static func drain(
        _ descriptor: Int32,
        seconds: Int,
        limit: Int
    ) throws(CommandFailure) -> [UInt8] {
        // The buffer is allocated once, because an array that grows leaves its old bytes unwiped.
        var bytes = [UInt8](repeating: 0, count: limit + 1)
        var filled = 0
        let deadline = MonotonicTime.now.adding(milliseconds: UInt64(clamping: seconds * 1_000))
        var waiting = [pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)]
        do {
            while true {
                guard try Subprocess.poll(&waiting, until: deadline) else {
                    throw CommandFailure("the command timed out after \(seconds) s")
                }
                let count = bytes.withUnsafeMutableBytes {
                    read(descriptor, $0.baseAddress! + filled, $0.count - filled)
                }
                if count < 0 {
                    if errno == EINTR { continue }
                    throw CommandFailure("read: \(String(cString: strerror(errno)))")
                }
                if count == 0 { break }
                filled += count
                guard filled <= limit else {
                    throw CommandFailure("the command printed more than \(limit) bytes")
                }
            }
        } catch {
            Cipher.wipe(&bytes)
            throw CommandFailure("\(error)")
        }
        bytes.removeLast(bytes.count - filled)
        return bytes
    }
}
