/** Runs a subcommand's handler and records its exit code. */
export type CommandAction = (run: () => Promise<number>) => Promise<void>
