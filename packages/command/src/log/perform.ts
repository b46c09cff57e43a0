// Runs a console operation for a subcommand, either directly on the log or in the application that holds the lock.

import type { Walrus } from '@walrus-log/actors'
import type { InputOf, OperationCall, OperationName, OutputOf } from '@walrus-log/console/internal/operations/table.js'
import { isWalrusError, systemErrorCode, type Time, timeMsOf, WalrusError } from '@walrus-log/core'
import type { CommonOptions } from '../context.js'
import { isUrl, logDirectory } from './log-directory.js'
import { type OpenLogOptions, withLog } from './open-log.js'
import { isShared, type SharedVisit } from './shared-visit.js'

interface Performing extends OpenLogOptions, Partial<OperationCall> {
  /** For a caller with many queries: a read-only log that is already open, and the way to join the log if it is shared. */
  open?: { reader: Walrus; visit: SharedVisit }
  /** Called if the application's console has not answered a query, which then reads the files. */
  onSilence?: (pid: number) => void
}

/** How long the application may take to answer a ping. The limit is shorter for a query than for an action, as a query can read the files. */
const QUERY_WAIT_MS = 5000
const ACTION_WAIT_MS = 30_000
const NEVER = new AbortController().signal

/** A query opens the log read-only. An action opens it for writing until the action is done. */
export async function perform<Name extends OperationName>(
  name: Name,
  input: InputOf<Name>,
  options: CommonOptions,
  { open, onSilence, progress = () => {}, ...opening }: Performing = {},
): Promise<OutputOf<Name>> {
  const { operationOf } = await import('@walrus-log/console/internal/operations/table.js')
  const { isAction, prefersWriter, run } = operationOf(name)
  const call = { signal: opening.signal ?? NEVER, progress }
  const here = (walrus: Walrus) => run({ ...call, walrus }, input) as Promise<OutputOf<Name>>
  if (isAction)
    return withLog(options, here, opening).catch<OutputOf<Name>>(
      async (error): Promise<OutputOf<Name>> => (await reachLockHolder(error, options, call.signal))(name, input, call),
    )
  const application = prefersWriter ? await applicationOf(options) : undefined
  try {
    if (application !== undefined) return await (await application.reach(QUERY_WAIT_MS, call.signal))(name, input, call)
  } catch (error) {
    // Fall back on the files, because the application may have exited or may run another version.
    if (!['NOT_CONNECTED', 'UNKNOWN_OUTCOME', 'UNKNOWN_MESSAGE', 'CLOSED'].includes(systemErrorCode(error))) throw error
    if (isWalrusError(error) && error.pid !== undefined) onSilence?.(error.pid)
  }
  // Only the owner of a shared log knows the members of its groups. The process that a command reports on is never its own.
  const mayJoin = prefersWriter && name !== 'process'
  if (open !== undefined) return mayJoin ? open.visit.query(here, open.reader, call.signal) : here(open.reader)
  return withLog(options, here, mayJoin && isShared(options) ? opening : { ...opening, readOnly: true })
}

/** Runs an operation in the application. */
export type RunInApplication = <Name extends OperationName>(
  name: Name,
  input: InputOf<Name>,
  call?: OperationCall,
) => Promise<OutputOf<Name>>

/** Connects to the console of the process that holds the lock, if `error` is `LOCKED`. Rethrows any other error. */
export async function reachLockHolder(
  error: unknown,
  options: CommonOptions,
  signal: AbortSignal,
): Promise<RunInApplication> {
  if (!isWalrusError(error) || error.code !== 'LOCKED' || options.cluster !== undefined) throw error
  const application = await applicationOf(options)
  const locked = (why: string): WalrusError => {
    const holder = error.pid === undefined ? error.message : `process ${error.pid} writes the log`
    return new WalrusError('LOCKED', `${holder}${why}`, { pid: error.pid, cause: error })
  }
  if (application === undefined || (error.pid ?? application.pid) !== application.pid)
    throw locked('; stop it first, or call listenConsole(walrus) in that application, and run this as its user')
  if (application.readOnly) throw locked(', and its console is read-only; stop it first, or leave out readOnly there')
  try {
    return await application.reach(ACTION_WAIT_MS, signal)
  } catch (failure) {
    if (systemErrorCode(failure) !== 'NOT_CONNECTED') throw failure
    throw locked(
      `, and ${(failure as Error).message}; stop it first, or run this where listenConsole listens, as in its container`,
    )
  }
}

interface Application {
  pid: number
  readOnly: boolean
  /** Rejects with `NOT_CONNECTED` unless the application's console responds within `withinMs`. */
  reach(withinMs: number, signal: AbortSignal): Promise<RunInApplication>
}

async function applicationOf(options: CommonOptions): Promise<Application | undefined> {
  if (options.cluster !== undefined) return undefined
  const { callConsole, readNote, requireAnswering } = await import('@walrus-log/console/internal/server/remote.js')
  for (const directory of isUrl(options.dir) ? await scratchDirectoriesOf(options) : [logDirectory(options)]) {
    const note = await readNote(directory)
    if (note === undefined) continue
    const beside: RunInApplication = (name, input, call = { signal: NEVER, progress: () => {} }) =>
      callConsole(note, name, input, call) as never
    return { ...note, reach: (withinMs, signal) => requireAnswering(note, withinMs, signal).then(() => beside) }
  }
  return undefined
}

async function scratchDirectoriesOf({ dir, namespace = 'default' }: CommonOptions): Promise<string[]> {
  return (await import('@walrus-log/store/internal/opening/scratch.js')).scratchDirectoriesOf(dir, namespace)
}

/** Operations take dates as ISO strings. */
export function timeAsText<Other>(at: Time | Other): string | Other {
  const ms = timeMsOf(at)
  return ms === undefined ? (at as Other) : new Date(ms).toISOString()
}
