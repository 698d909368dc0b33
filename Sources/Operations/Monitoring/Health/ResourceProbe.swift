package import ClusterReports
import Glibc
import Platform

/// The check of one resource on which a node's requests or jobs depend.
package struct ResourceProbe: Sendable {
    /// A failure whose text may leave the cluster in an alert.
    package struct Failure: Error {
        let reason: String

        package init(_ reason: String) { self.reason = reason }
    }

    /// A noun phrase that identifies the resource on all nodes, such as "the LDAP directory".
    let name: String
    /// The problem of a node that lacks the resource, or nil if only an alert reports it.
    let degradation: Degradation?
    /// Whether another alert reports a failure that most nodes share.
    let hasOwnAlert: Bool
    /// Throws or blocks while the resource is unusable. It has a thread of its own.
    let check: @Sendable () throws -> Void

    package init(
        _ name: String,
        _ degradation: Degradation? = .failingService,
        hasOwnAlert: Bool = false,
        check: @escaping @Sendable () throws -> Void
    ) {
        (self.name, self.degradation) = (name, degradation)
        (self.hasOwnAlert, self.check) = (hasOwnAlert, check)
    }

    /// Returns the probe of services that a job uses on one node at a time. To spare a service, the
    /// nodes check it only while the job fails, and until their own check succeeds.
    ///
    /// - Parameter services: Returns whether the job fails, for each service.
    package static func afterFailure<Service: Hashable & Sendable>(
        _ name: String,
        hasOwnAlert: Bool,
        services: @escaping @Sendable () throws -> [Service: Bool],
        check: @escaping @Sendable (Service) throws -> Void
    ) -> ResourceProbe {
        let unreachable = Shared<Service?>(nil)
        return ResourceProbe(name, hasOwnAlert: hasOwnAlert) {
            let suspect = unreachable.withLock { $0 }
            // The replicated state has its own alerts.
            for (service, fails) in (try? services()) ?? [:] where fails || service == suspect {
                unreachable.withLock { $0 = service }
                try check(service)
                unreachable.withLock { $0 = suspect }
            }
            unreachable.withLock { $0 = nil }
        }
    }

    /// Returns the probe of a directory that the node writes to, which can be a volume of its own.
    ///
    /// - Parameter isOptional: Whether the node creates the directory only when it needs it.
    /// - Parameter subdirectory: The place in which the node creates files. The probe restores it.
    package static func directory(
        _ name: String,
        at path: String,
        isOptional: Bool = false,
        subdirectory: String = "."
    ) -> ResourceProbe {
        ResourceProbe("the directory \(name)", .failingDirectory) {
            do throws(SystemFailure) {
                mkdir("\(path)/\(subdirectory)", 0o700)
                let file = try OpenFile(
                    "\(path)/\(subdirectory)/.probe",
                    O_RDWR | O_CREAT | O_NOFOLLOW
                )
                // Nothing else must find the file, even if one of the next calls hangs.
                unlink(file.path)
                try file.write([0], at: 0)
                try file.sync()
                _ = try file.readAll(limit: 1)
            } catch {
                // A full disk has its own rules, which keep reads available.
                let harmless = [ENOSPC, EDQUOT] + (isOptional ? [ENOENT] : [])
                guard harmless.contains(error.code) else { throw error }
            }
        }
    }

    /// Returns the probe of a file that the node only reads.
    package static func file(
        _ name: String,
        at path: String,
        _ degradation: Degradation?
    ) -> ResourceProbe {
        ResourceProbe(name, degradation) { _ = try OpenFile(path, O_RDONLY).readAll(limit: 1) }
    }
}
