import WebUI

/// A decorative line icon on a grid of 24 by 24 units. The raw value is its SVG path.
enum Icon: String, Sendable {
    case overview = "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z"
    case alerts = "M6 16v-5a6 6 0 0 1 12 0v5l2 2H4zM10 21h4"
    case cluster = "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01"
    case backups = "M3 4h18v5H3zM5 9v11h14V9M10 13h4"
    case users =
        "M9 4a3.5 3.5 0 1 0 .01 0M2.5 20a6.5 6 0 0 1 13 0M16 4.5a3.5 3.5 0 0 1 0 6.5M18 14.5a6 6 0 0 1 3.5 5.5"
    case rooms = "M4 5h16v11H10l-4 4v-4H4zM8 9h8M8 12h5"
    case integrations = "M9 3v5M15 3v5M6 8h12v4a6 6 0 0 1-12 0zM12 18v3"
    case security = "M12 3l8 3v6c0 4.5-3.5 7.5-8 9-4.5-1.5-8-4.5-8-9V6zM9 12l2 2 4-4"
    case audit = "M6 3h9l4 4v14H6zM14 3v5h5M9 13h7M9 17h5"
    case policies = "M9 3h6v4H9zM9 5H5v16h14V5h-4M9 14l2 2 4-4"
    case settings =
        "M4 7h9M17 7h3M4 17h3M11 17h9M15 5a2 2 0 1 0 .01 0M9 15a2 2 0 1 0 .01 0"
    case help = "M12 3a9 9 0 1 0 .01 0M9.5 9.5a2.5 2.5 0 1 1 3.7 2.2c-.8.5-1.2 1-1.2 1.8M12 17h.01"
    case good = "M12 3a9 9 0 1 0 .01 0M8 12.5l3 3 5-6"
    case warning = "M12 4l9.5 16h-19zM12 10v4M12 17h.01"
    case bad = "M12 3a9 9 0 1 0 .01 0M12 8v5M12 16h.01"
    case information = "M12 3a9 9 0 1 0 .01 0M12 11v5M12 8h.01"
    case empty = "M3 13l3-8h12l3 8v6H3zM3 13h5l1 3h6l1-3h5"
    case language = "M12 3a9 9 0 1 0 .01 0M3 12h18M12 3c5 5 5 13 0 18M12 3c-5 5-5 13 0 18"
    case account = "M12 4a4 4 0 1 0 .01 0M4.5 21a7.5 6 0 0 1 15 0"
    case menu = "M4 6h16M4 12h16M4 18h16"

    var html: HTML {
        "<svg class=\"icon\" viewBox=\"0 0 24 24\" aria-hidden=\"true\"><path d=\"\(rawValue)\"/></svg>"
    }
}
