package import Homeserver

extension ServiceTokenState: AdminChoice {}
