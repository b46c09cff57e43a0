// Assembles the subcommands, runs one, and turns its result or error into an exit code.

import { createRequire } from 'node:module'
import { looksSecret } from '@walrus-log/core'
import { Command, CommanderError } from 'commander'
import type { CommandAction } from './action.js'
import { addDelete } from './admin/delete.js'
import { addGroup } from './admin/group.js'
import { addTopic } from './admin/topic.js'
import { addTopics } from './admin/topics.js'
import { addCluster } from './cluster/cluster.js'
import { addAdopt } from './cluster/cluster-adopt.js'
import { addSecret } from './cluster/secret.js'
import { addServe } from './cluster/serve.js'
import { addToken } from './cluster/token.js'
import { type CommandContext, createContext } from './context.js'
import { EXIT_FAILED, EXIT_INTERRUPTED, EXIT_OK, EXIT_USAGE, exitCodeOf } from './exit-code.js'
import { addBackup } from './files/backup.js'
import { addDump } from './files/dump.js'
import { addRestore } from './files/restore.js'
import { addStore } from './files/store.js'
import { addVerify } from './files/verify.js'
import { addDirectoryOptions, addLogOptions, DIRECTORY_OR_URL, refuseCluster } from './log/log-options.js'
import { warnOfTier } from './log/tiered-node.js'
import { addConsole } from './on-call/console.js'
import { addDeadLetters, addDiscard, addRedrive } from './on-call/dead-letters.js'
import { addEntity, addReminder } from './on-call/entity.js'
import { addFind } from './on-call/find.js'
import { addQueue } from './on-call/queue.js'
import { addScheduled } from './on-call/scheduled.js'
import {
  addCredentialOptions,
  type CredentialFlags,
  PASTED_SECRET,
  refusePastedSecret,
} from './options/credential-options.js'
import { type Place, withCluster, withPlace } from './options/hints.js'
import { formatHelpTree } from './output/help-tree.js'
import { addIngest } from './records/ingest.js'
import { addKafka } from './records/kafka.js'
import { addRead } from './records/read.js'
import { addStats } from './records/stats.js'
import { addTrim } from './records/trim.js'
import { addGet, addMetrics, addPut, addRegister, addState, clusterOption, timeoutOption } from './text-protocol/ask.js'
import { addRepl } from './text-protocol/repl.js'

const RUN_ON_NODE = "run it on a node's host, with the node's --data-dir as --dir, and --namespace node-ID"

/** Runs a command line and returns its exit code. */
export async function runCommandLine(argv: readonly string[], context = createContext()): Promise<number> {
  const { stdout, stderr } = context
  let exitCode = EXIT_OK
  let place: Place = {}
  const program = new Command('walrus')
    .description('A durable append-only log: ingest, read and inspect data, or run a cluster.')
    .version(version())
    .option('--verbose', 'show the stack of an error (also with DEBUG set)')
    .configureOutput({
      writeOut: (text) => void stdout.write(text),
      writeErr: (text) => void stderr.write(text),
      outputError: (text, write) => write(looksSecret(text) ? `${PASTED_SECRET}\n` : text),
      getOutHelpWidth: () => stdout.columns ?? 100,
      getErrHelpWidth: () => stderr.columns ?? 100,
    })
    .hook('preAction', (_program, command) => {
      refusePastedSecret(command)
      place = command.opts()
      warnOfTier(command.name(), command.opts(), stderr)
      const { tokenFile, secretFile, tlsCa } = command.opts<CredentialFlags>()
      const hasSecretVariable = Boolean(context.env['WALRUS_SECRET'] || context.env['WALRUS_SECRET_FILE'])
      context.givenCredentials = { tokenFile, secretFile, tlsCa, hasSecretVariable }
    })
    .exitOverride()
  const action: CommandAction = async (run) => {
    exitCode = await run()
  }
  addCommands(program, context, action)
  addHelpHints(program, 'walrus')
  // Set this last, because subcommands inherit their parent's settings when they are added.
  program.configureHelp({ formatHelp: formatHelpTree })
  forgetEmptyVariables(program)
  try {
    await program.parseAsync(argv)
  } catch (error) {
    const isVerbose = program.opts<{ verbose?: boolean }>().verbose || Boolean(context.env['DEBUG'])
    exitCode = failed(error, context, isVerbose, place)
  }
  await stdout.end()
  const { failure } = stdout
  if (failure !== undefined) {
    stderr.line(stderr.colours.red(`standard output could not be written: ${failure.message}`))
    exitCode ||= EXIT_FAILED
  }
  await stderr.end()
  return exitCode
}

/** Adds all subcommands. Each passes its work to `action`. */
export function addCommands(program: Command, context: CommandContext, action: CommandAction): void {
  for (const add of [
    addIngest,
    addTopic,
    addTopics,
    addRead,
    addStats,
    addTrim,
    addDelete,
    addConsole,
    addFind,
    addQueue,
    addDeadLetters,
    addRedrive,
    addDiscard,
    addScheduled,
    addEntity,
    addReminder,
    addGroup,
  ]) {
    addLogOptions(add(program, context, action))
  }
  refuseCluster(addDirectoryOptions(addVerify(program, context, action), DIRECTORY_OR_URL), RUN_ON_NODE)
  addLogOptions(addBackup(program, context, action))
  addDirectoryOptions(addRestore(program, context, action))
  for (const add of [addRegister, addPut, addGet, addState, addMetrics, addRepl]) {
    add(program, context, action).addOption(timeoutOption()).addOption(clusterOption())
  }
  refuseCluster(
    addDump(program, context, action),
    "run it on a node's host, and name a file below the node's --data-dir",
  )
  refuseCluster(
    addDirectoryOptions(addKafka(program, context, action)),
    "start its nodes with 'walrus serve --node-id ID --kafka-port PORT'",
  )
  addServe(program, context, action)
  addStore(program, context, action)
  addSecret(program, context, action)
  addToken(program, context, action)
  addDirectoryOptions(addAdopt(addCluster(program, context, action), context, action))
  addCredentialOptions(program, context.env)
}

/** As in the library, an empty environment variable means the default. Commander would treat it as a value. */
function forgetEmptyVariables(command: Command): void {
  for (const { envVar } of command.options) {
    if (envVar && process.env[envVar] === '') delete process.env[envVar]
  }
  for (const part of command.commands) forgetEmptyVariables(part)
}

/** Makes each usage error point to the help of the subcommand that raised it. */
function addHelpHints(command: Command, words: string): void {
  command.showHelpAfterError(`(see ${words} --help)`)
  for (const part of command.commands) addHelpHints(part, `${words} ${part.name()}`)
}

function failed(
  error: unknown,
  { stderr, givenCredentials }: CommandContext,
  isVerbose: boolean,
  place: Place,
): number {
  if (error instanceof CommanderError) {
    // Commander has already printed its message. It also throws for --help and --version, with exit code 0.
    return error.exitCode === 0 ? EXIT_OK : EXIT_USAGE
  }
  // An `AbortError` comes from a Ctrl-C that the subcommand did not handle.
  if (error instanceof Error && error.name === 'AbortError') return EXIT_INTERRUPTED
  const message = error instanceof Error ? messageOf(error) : String(error)
  const text = isVerbose && error instanceof Error ? (error.stack ?? message) : message
  // The message may quote a record or a file, so it is escaped.
  stderr.line(stderr.colours.red(stderr.escaped(withCluster(withPlace(text, place), place.cluster, givenCredentials))))
  return error instanceof Error ? exitCodeOf(error) : EXIT_FAILED
}

/** Adds a remedy to the system's error for a directory that cannot be created. */
function messageOf(error: NodeJS.ErrnoException): string {
  const remedy = '; choose another directory, or give this process permission to create this one'
  return error.syscall === 'mkdir' ? error.message + remedy : error.message
}

function version(): string {
  return createRequire(import.meta.url)('#package.json').version
}
