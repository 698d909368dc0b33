import Configuration
import NIOCore

/// Request parsing and dispatch.
extension HTTP1Connection {
    func readHead() -> Bool {
        guard inboxStart < inbox.count, isWritable else { return false }
        if scanner.isFresh {
            // RFC 9112 §2.2 allows one empty line before a request.
            if !hasSkippedEmptyLine, inbox[inboxStart] == 0x0d {
                guard inbox.count - inboxStart > 1 else { return false }
                hasSkippedEmptyLine = inbox[inboxStart + 1] == 0x0a
                if hasSkippedEmptyLine { inboxStart += 2 }
            }
            since = context.wheel.tick
        }
        isFresh = false
        let outcome = inbox.withUnsafeBufferPointer { bytes in
            scanner.scan(UnsafeBufferPointer(rebasing: bytes[inboxStart...]), context.settings)
        }
        switch outcome {
        case .incomplete:
            return false
        case .failed(let fault):
            refuse(fault)
            return false
        case .complete(let count):
            scanner = HeadScanner()
            hasSkippedEmptyLine = false
            requestsLeft -= 1
            begin(takeInbox(count))
            return true
        }
    }

    /// Removes `count` bytes from the input buffer, without copying in the common case that it
    /// holds only the head.
    private func takeInbox(_ count: Int) -> [UInt8] {
        if inboxStart == 0, count == inbox.count {
            let head = inbox
            inbox = []
            return head
        }
        let head = Array(inbox[inboxStart..<(inboxStart + count)])
        inboxStart += count
        return head
    }

    private func begin(_ head: [UInt8]) {
        do throws(HTTPFault) {
            try begin(HeadParser.parse(head, from: peer, isTLS: isTLS))
        } catch {
            refuse(error)
        }
    }

    private func begin(_ parsed: ParsedHead) throws(HTTPFault) {
        let plan = context.service.plan(parsed.request)
        if case .none = parsed.framing { return dispatch(plan, keepsAlive: parsed.keepsAlive) }
        var bytesMax = settings.limits.bodyBytes
        let purpose: RequestBodyReader.Purpose
        let request: HTTPRequest
        switch plan {
        case .handle(let route, let planned):
            purpose = .handle(route)
            request = planned
            if let own = route.bodyBytesMax { bytesMax = own }
            guard !route.streamsBody else {
                return try begin(route, planned, parsed, bytesMax: bytesMax)
            }
        case .respond(let response, let planned):
            // A client that waits for `100 Continue` receives the final response instead.
            guard !parsed.expectsContinue else { return reject(response, planned, lingers: true) }
            purpose = .refuse(response)
            request = planned
        }
        if case .length(let length) = parsed.framing, length > bytesMax {
            if case .refuse(let response) = purpose {
                return reject(response, request, lingers: true)
            }
            throw .bodyTooLarge(bytesMax: bytesMax)
        }
        let intake = RequestBodyReader(
            request,
            purpose,
            framing: parsed.framing,
            bytesMax: bytesMax,
            keepsAlive: parsed.keepsAlive,
            context
        )
        stage = .body(intake)
        since = context.wheel.tick
        if parsed.expectsContinue, inboxStart == inbox.count { writeContinue() }
    }

    /// Dispatches the request immediately and streams the body to the handler.
    private func begin(
        _ route: HTTPRoute,
        _ planned: HTTPRequest,
        _ parsed: ParsedHead,
        bytesMax: Int
    ) throws(HTTPFault) {
        if case .length(let length) = parsed.framing, length > bytesMax {
            throw .bodyTooLarge(bytesMax: bytesMax)
        }
        var request = planned
        let exchange = Exchange(
            request,
            on: self,
            context: context,
            streamID: 0,
            keepsAlive: parsed.keepsAlive
        )
        let incoming = IncomingBody(of: exchange)
        let intake = RequestBodyReader(
            request,
            .stream(incoming),
            framing: parsed.framing,
            bytesMax: bytesMax,
            keepsAlive: parsed.keepsAlive,
            context
        )
        stage = .receiving(exchange, intake)
        since = context.wheel.tick
        do throws(HTTPFault) { try intake.reserveStreamBuffer(context) } catch {
            return refuse(exchange, intake, error)
        }
        if parsed.expectsContinue, inboxStart == inbox.count { writeContinue() }
        request.incoming = incoming
        route.handle(request, Responder(exchange))
    }

    func readBody(_ intake: RequestBodyReader, for exchange: Exchange) -> Bool {
        do throws(HTTPFault) {
            guard try intake.take(inbox, at: &inboxStart, context) else {
                armTimeout()
                return false
            }
        } catch {
            refuse(exchange, intake, error)
            return false
        }
        context.service.releaseBody(intake)
        exchange.requestBodyBytes = intake.received
        stage = .responding(exchange)
        since = context.wheel.tick
        if inputClosed { noteInputClosed(exchange) }
        return false
    }

    func readBody(_ intake: RequestBodyReader) -> Bool {
        do throws(HTTPFault) {
            guard try intake.take(inbox, at: &inboxStart, context) else {
                armTimeout()
                return false
            }
        } catch {
            context.service.releaseBody(intake)
            refuse(error, template: intake.request.template)
            return false
        }
        context.service.releaseBody(intake)
        switch intake.purpose {
        case .handle(let route):
            var request = intake.request
            request.body = intake.takeBody()
            dispatch(.handle(route, request), keepsAlive: intake.keepsAlive)
        case .refuse(let response):
            dispatch(.respond(response, intake.request), keepsAlive: intake.keepsAlive)
        case .stream: preconditionFailure("a streamed request was dispatched twice")
        }
        return true
    }

    private func dispatch(_ plan: ServiceCore.Plan, keepsAlive: Bool) {
        switch plan {
        case .handle(let route, let request):
            let exchange = Exchange(
                request,
                on: self,
                context: context,
                streamID: 0,
                keepsAlive: keepsAlive
            )
            stage = .responding(exchange)
            since = context.wheel.tick
            if inputClosed { noteInputClosed(exchange) }
            route.handle(request, Responder(exchange))
        case .respond(let response, let request):
            reject(response, request, keepsAlive: keepsAlive, lingers: false)
        }
    }

    func noteInputClosed(_ exchange: Exchange) {
        since = context.wheel.tick
        context.wheel.schedule(self, at: dueTick())
        exchange.noteClosed()
    }
}
