package import ArgumentParser

/// The options of one converter, which `warbler import` accepts and passes to `warbler-convert`.
package protocol ConverterOptions: ParsableArguments {
    /// The name and the help of the subcommand in both programs.
    static var command: CommandConfiguration { get }

    /// The command line that reproduces these options.
    var arguments: [String] { get }
}

/// The properties of the target server and of the run, which `warbler import` passes to a converter.
package struct ConversionTarget: ParsableArguments {
    @Option(help: "The name of the target server.")
    package var serverName: String?

    @Option(help: "The target server's `partitions.count`.")
    package var partitions = 64

    @Flag(help: "Convert for a check or a rehearsal, so that the source may still be running.")
    package var trial = false

    package init() {}
}

/// A converter from the data of another product to an archive.
package protocol Converter: SendableMetatype {
    associatedtype Options: ConverterOptions

    /// Writes a complete archive to the descriptor `output`, and never changes the source.
    ///
    /// - Throws: An error whose description says what the administrator must do.
    static func convert(_ options: Options, for target: ConversionTarget, to output: Int32) throws
}
