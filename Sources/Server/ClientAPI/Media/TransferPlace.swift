import GatewayCore
import HTTPService
import MatrixModel

/// What a request holds that takes as long as its client likes, until the last byte of its answer. A person has few:
/// each is an open file, some memory, or one of the requests that a node has under way for everybody.
final class TransferPlace: Sendable {
    /// At one node; a browser asks for a hundred pictures at once.
    private static let perPersonMax: UInt64 = 256

    private let transfers: AmountsUnderWay
    private let user: UserID
    private let weight: UInt64

    /// - Parameter weight: for how many it counts.
    init(for call: Call, _ files: FileTransfers, weight: UInt64 = 1) throws {
        guard files.transfers.take(weight, for: call.user, of: Self.perPersonMax) else {
            throw MatrixError.limitExceeded(retryAfterMilliseconds: 1_000)
        }
        transfers = files.transfers
        user = call.user
        self.weight = weight
    }

    deinit { transfers.giveBack(weight, of: user) }

    /// While an answer is made, and then while it is sent.
    func hold(_ respond: () async throws -> HTTPResponse) async throws -> HTTPResponse {
        defer { withExtendedLifetime(self) {} }
        let response = try await respond()
        guard let source = response.source else { return response }
        let held = BodySource(count: source.count) { [self] take in
            withExtendedLifetime(self) { source.next(take) }
        }
        return HTTPResponse(status: response.status, headers: response.headers, source: held)
    }
}
