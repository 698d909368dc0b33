import GatewayCore
import HTTPService
import MatrixModel

/// A slot that a transfer holds until the last byte of its response, which takes as long as the
/// client needs.
///
/// Slots are limited per user, because each represents an open file, memory or one of the node's
/// shared request slots.
final class TransferSlot: Sendable {
    /// The limit on one node. A browser can request a hundred images at once.
    private static let perUserMax: UInt64 = 256

    private let transfers: InFlightCounters
    private let user: UserID
    private let weight: UInt64

    /// Takes a slot, or throws if the user has none left.
    ///
    /// - Parameter weight: The number of slots to count.
    init(for call: Call, _ files: FileTransfers, weight: UInt64 = 1) throws {
        guard files.transfers.reserve(weight, for: call.user, of: Self.perUserMax) else {
            throw MatrixError.limitExceeded(retryAfterMilliseconds: 1_000)
        }
        transfers = files.transfers
        user = call.user
        self.weight = weight
    }

    deinit { transfers.release(weight, of: user) }

    /// Holds the slot while the response is produced and while it is sent.
    func hold(_ respond: () async throws -> HTTPResponse) async throws -> HTTPResponse {
        defer { withExtendedLifetime(self) {} }
        let response = try await respond()
        guard let source = response.source else { return response }
        let held = source.retaining(self)
        return HTTPResponse(status: response.status, headers: response.headers, source: held)
    }
}
