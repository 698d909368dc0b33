import Configuration
import Primitives

/// A reader for one request body that enforces its size limit, minimum transfer rate and memory
/// budget.
final class RequestBodyReader {
    enum Purpose {
        case handle(HTTPRoute)
        /// The handler already has the request and receives the body as it arrives.
        case stream(IncomingBody)
        /// The response is already decided. The body is discarded so that the connection can be
        /// reused.
        case refuse(HTTPResponse)
    }

    let request: HTTPRequest
    let purpose: Purpose
    let keepsAlive: Bool
    let bytesMax: Int
    private var framing: Framing
    private(set) var body: [UInt8] = []
    /// The number of body bytes received so far, including discarded bytes.
    private(set) var received = 0
    /// The number of bytes reserved for this body with `ServiceCore.reserveBody`.
    private(set) var reserved = 0
    /// Whether `ServiceCore.reserveBodyConnection` has counted this body.
    var holdsConnection = false
    private(set) var transferRate: MinimumTransferRate

    private enum Framing {
        case length(Int)
        case chunked(ChunkedDecoder)
    }

    init(
        _ request: HTTPRequest,
        _ purpose: Purpose,
        framing: BodyFraming,
        bytesMax: Int,
        keepsAlive: Bool,
        _ context: LoopContext
    ) {
        let settings = context.settings
        transferRate = MinimumTransferRate(
            grace: settings.bodyGraceMilliseconds,
            stall: settings.bodyStallMilliseconds,
            context
        )
        self.request = request
        self.purpose = purpose
        self.keepsAlive = keepsAlive
        self.bytesMax = bytesMax
        switch framing {
        case .none: preconditionFailure("cannot read a request body that has no framing")
        case .length(let length): self.framing = .length(length)
        case .chunked: self.framing = .chunked(ChunkedDecoder())
        }
    }

    /// Consumes the body bytes in `bytes[index...]` and returns whether the body is complete.
    ///
    /// - Parameter isLast: Whether these bytes end the body, if the transport signals that instead
    ///   of the framing.
    func take(
        _ bytes: [UInt8],
        at index: inout Int,
        isLast: Bool? = nil,
        _ context: LoopContext
    ) throws(HTTPFault) -> Bool {
        let service = context.service
        let held = body.count
        let isFramingComplete = try takeFramed(bytes, at: &index, service.settings)
        let isComplete = isLast ?? isFramingComplete
        // An HTTP/2 stream, which sets `isLast`, does not occupy a connection.
        if !isComplete, isLast == nil, !holdsConnection {
            holdsConnection = service.reserveBodyConnection(from: request.remoteAddress)
            guard holdsConnection else { throw .overloaded }
        }
        let growth = body.count - held
        received += growth
        transferRate.recordProgress(
            growth,
            bytesPerSecondMin: service.settings.limits.bodyBytesPerSecond,
            context
        )
        switch purpose {
        case .refuse:
            body.removeAll(keepingCapacity: true)
        case .stream(let incoming):
            if !body.isEmpty || isComplete { incoming.add(takeBody(), isLast: isComplete) }
        case .handle:
            // A complete body goes to the handler immediately, so it needs no reservation.
            guard !isComplete else { break }
            guard service.reserveBody(growth, from: request.remoteAddress) else {
                throw .overloaded
            }
            reserved += growth
        }
        return isComplete
    }

    /// Reserves memory for the request head, which is retained until the body is complete.
    func reserveHead(_ context: LoopContext) throws(HTTPFault) {
        try reserve(request.head.count, context)
    }

    /// Reserves memory for the bytes that a streaming handler may leave unread.
    func reserveStreamBuffer(_ context: LoopContext) throws(HTTPFault) {
        try reserve(IncomingBody.bytesMax, context)
    }

    private func reserve(_ bytes: Int, _ context: LoopContext) throws(HTTPFault) {
        guard context.service.reserveBody(bytes, from: request.remoteAddress) else {
            throw .overloaded
        }
        reserved += bytes
    }

    private func takeFramed(
        _ bytes: [UInt8],
        at index: inout Int,
        _ settings: HTTPSettings
    ) throws(HTTPFault) -> Bool {
        switch framing {
        case .length(let length):
            let count = min(length - received, bytes.count - index)
            body.append(contentsOf: bytes[index..<(index + count)])
            index += count
            return received + count == length
        case .chunked(var decoder):
            // Discarded bytes also count towards the limit.
            let room = bytesMax - received + body.count
            try decoder.decode(bytes, at: &index, into: &body, bodyBytesMax: room, settings)
            framing = .chunked(decoder)
            return decoder.isDone
        }
    }

    /// Whether reading is paused until the handler consumes more of the body.
    var isBackpressured: Bool {
        if case .stream(let incoming) = purpose { incoming.isFull } else { false }
    }

    func resume(_ context: LoopContext) {
        let stall = context.settings.bodyStallMilliseconds
        transferRate = MinimumTransferRate(grace: stall, stall: stall, context)
    }

    /// Returns the reserved byte count and resets it, because both an early response and the end of
    /// the stream release the reservation.
    func takeReserved() -> Int {
        defer { reserved = 0 }
        return reserved
    }

    /// Fails a streamed body that is not yet complete.
    func abort() {
        if case .stream(let incoming) = purpose { incoming.abort() }
    }

    func takeBody() -> [UInt8] {
        let whole = body
        body = []
        return whole
    }
}
