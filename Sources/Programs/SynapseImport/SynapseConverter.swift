package import ArchiveFormat
import Configuration

/// The converter from Synapse's configuration, database and media store to an archive.
package enum SynapseConverter: Converter {
    package static func convert(
        _ options: SynapseOptions,
        for target: ConversionTarget,
        to output: Int32
    ) throws {
        let configuration = try SynapseConfiguration(paths: options.from)
        let source = try Source(configuration, for: target)
        // These refusals precede the first record, so that the target remains usable.
        let lostTables = try Schema.check(source.database)
        let accounts = try Accounts(source, options: options)
        let media = try MediaStore(source)
        try Rooms.checkVersions(in: source.database)

        let archive = try ArchiveWriter(
            to: output,
            serverName: source.serverName,
            source: "synapse"
        )
        try accounts.write(to: archive)
        try media.write(to: archive, accounts: accounts)
        try Rooms(source: source, accounts: accounts, archive: archive).write()
        try AccountItems(database: source.database, accounts: accounts, archive: archive).write()
        for (table, reason) in lostTables {
            let count = try source.database.count(table)
            if count > 0 { try archive.addNote(.omitted, reason, subject: table, count: count) }
        }
        for notice in notices(for: configuration) { try archive.addNote(.notice, notice) }
        try source.checkStopped()
        try archive.finish()
    }

    private static func notices(for configuration: SynapseConfiguration) -> [String] {
        let general = [
            "Downloads need an access token, so old clients and links from outside cannot load files.",
            "Scripts that send ?access_token= need the setting network.token_in_query.",
            "The user directory finds all staff, including those who share no room with the user.",
            "The owner needs two-factor authentication, and signs in to new apps on the login page.",
            "Tools that use Synapse's admin API stop working.",
        ]
        let conditional: [(YAMLNode?, String)] = [
            (configuration["modules"], "Synapse's modules do not run in Warbler."),
            (
                configuration["password_providers"],
                "Synapse's password providers do not run in Warbler. Link LDAP accounts with --identities."
            ),
            (
                configuration["app_service_config_files"],
                "Application services must be registered again. "
                    + "See `warbler guide Bridges#add-a-bridge`."
            ),
            (
                configuration["retention", "enabled"],
                "Synapse's retention policy is not copied. Set it with `warbler retention set`."
            ),
            (
                configuration["email", "enable_notifs"],
                "Email notifications must be set up again. "
                    + "See `warbler guide Configure#notify-users-by-email`."
            ),
        ]
        return general + conditional.filter { $0.0?.isOn == true }.map(\.1)
    }
}
