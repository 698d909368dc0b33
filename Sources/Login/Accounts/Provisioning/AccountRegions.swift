package import GatewayCore
import Homeserver
package import MatrixModel
import Primitives
import Projections
import Queries

/// A service that validates the region of a new account, and looks up that of an existing one.
package struct AccountRegions: Sendable {
    private let gateway: Gateway
    private var topology: Topology { gateway.node.topology() }

    package init(_ gateway: Gateway) { self.gateway = gateway }

    /// Whether accounts have regions, which requires a placement policy.
    var areEnabled: Bool { topology.effectivePolicy != nil }

    /// Returns the region that leads an account, or nil without a placement policy.
    package func region(of user: UserID) -> String? {
        topology.region(of: gateway.node.partition(of: user))
    }

    /// Returns the region that `name` denotes, regardless of case, or nil if there is no name.
    ///
    /// A region that has no partitions of its own is accepted, and its accounts belong to the home
    /// region. The users of a small or a lost region thus still get accounts from their provider.
    ///
    /// - Throws: `M_INVALID_PARAM` if the cluster has never had such a region.
    func parse(_ name: String?) throws(MatrixError) -> String? {
        guard let name = name?.lowercased(), !name.isEmpty else { return nil }
        let known = topology.regions
        if known.contains(name) { return name }
        throw .invalidParam(
            known.isEmpty
                ? "This server has no regions. Omit the region."
                : "The region is unknown. Use one of: \(known.sorted().joined(separator: ", "))."
        )
    }

    /// Like `parse`, for the choice of an administrator. The region can never be corrected, so this
    /// method also throws if the new account would belong to another region.
    func require(_ name: String?, for user: UserID) async throws -> String? {
        guard name?.isEmpty == false else { return nil }
        _ = try await gateway.reading.latest(in: .control)
        guard let wanted = try parse(name) else { return nil }
        guard let home = topology.effectivePolicy?.homeRegion else {
            throw MatrixError.invalidParam(
                "Accounts have no region until you set a policy with `warbler cluster placement`."
            )
        }
        let map = gateway.node.map
        guard wanted == home || topology.accountPartition(for: user, in: wanted, map: map) != nil
        else {
            throw MatrixError.invalidParam(
                "The region \(wanted) cannot have its own accounts. Use the region \(home), or see "
                    + "`warbler guide Regions#choose-the-region-of-an-account`."
            )
        }
        let view = try await gateway.reading.latest([user])
        if try view.account(user) == nil, try view.hasPartition(user),
            let bound = region(of: user), bound != wanted
        {
            throw MatrixError.invalidParam(
                "An earlier invitation or creation has assigned \(user) to the region \(bound). "
                    + "Use that region or another name."
            )
        }
        return wanted
    }
}
