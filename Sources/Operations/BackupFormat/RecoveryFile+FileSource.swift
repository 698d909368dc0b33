package import AdminProtocol
import Platform

extension RecoveryFile {
    /// Returns all that a node needs to download uploaded files from a target.
    package func fileSource(_ target: String) throws -> FetchFilesRequest.Source {
        guard Self.remote(of: target) != nil else {
            return .init(target: try resolvingOwnLinks(target), access: "")
        }
        return .init(target: target, access: try access(to: target))
    }
}
