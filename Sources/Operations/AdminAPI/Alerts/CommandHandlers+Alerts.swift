import AdminProtocol
import Homeserver
import Monitoring

extension CommandHandlers {
    mutating func addAlerts() {
        add(\.alertList) {
            let (alerts, health) = ($0.dispatcher.alerts, $0.dispatcher.health)
            return try alerts.list($0.view, health, withDetections: $0.role.has(.readSecurity))
        }
        add(\.alertSilence) { try $0.server.silence($1, as: $0.role) }
        add(\.alertUnsilence) { try $0.server.unsilence($1, as: $0.role) }
        add(\.alertTest) { try $0.dispatcher.alerts.raiseTest($0.view, $0.dispatcher.health) }
    }
}
