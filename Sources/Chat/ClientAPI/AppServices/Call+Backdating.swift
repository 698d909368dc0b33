import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives

/// Lets application services set the timestamps of their events.
/// <https://spec.matrix.org/v1.15/application-service-api/#timestamp-massaging>
extension Call {
    /// Returns the action that sends an event. The parameter `ts` is ignored for other callers.
    func action(sending event: SendEvent) throws(MatrixError) -> Command.Action {
        guard appService != nil, let time = try number("ts") else { return .sendEvent(event) }
        return .sendBackdatedEvent(
            SendBackdatedEvent(event, at: WallTime(milliseconds: UInt64(time)))
        )
    }
}
