// Opens a local log, or connects to a cluster, for the duration of a subcommand.

import type { OpenOptions, Topic, Walrus } from '@walrus-log/actors'
import { TextClient } from '@walrus-log/cluster/internal/text/text-client.js'
import { isWalrusError, WalrusError } from '@walrus-log/core'
import type { CommonOptions } from '../context.js'
import { parseAddress } from '../options/option-values.js'
import type { Output } from '../output/output.js'
import { ProgressReporter } from '../output/progress-reporter.js'
import { storeReporter } from '../output/store-reporter.js'
import { existingLogDirectory, isUrl } from './log-directory.js'
import { hasStore, storeOfDirectory } from './mirrored-log.js'

export type Opening = Pick<OpenOptions, 'readOnly' | 'onEvent' | 'writers'> & {
  signal?: AbortSignal
  /** The log need not exist yet. */
  create?: boolean
  /** Shows what the log's object store reports. */
  stderr?: Output
}

/**
 * Opens a log that must be there already, or connects to a cluster, for as long as `use` takes. With `readOnly` also a log that
 * another process writes: what only looks changes nothing. `signal` ends the wait for a cluster.
 */
export async function withLog<Result>(
  options: CommonOptions,
  use: (walrus: Walrus) => Promise<Result>,
  opening: Opening = {},
): Promise<Result> {
  const { stderr } = opening
  const reporter = stderr !== undefined && hasStore(options) ? new ProgressReporter(stderr) : undefined
  if (reporter === undefined && opening.onEvent === undefined) return closingAfter(await openLog(options, opening), use)
  const report = await eventReporter(options, reporter)
  const onEvent: Opening['onEvent'] = (event) => {
    report(event)
    opening.onEvent?.(event)
  }
  try {
    return await closingAfter(await openLog(options, { ...opening, onEvent }), use)
  } finally {
    reporter?.end()
  }
}

/** Shows the store's events on `reporter`, and warns of other failures, which a log with a listener does not do by itself. */
export async function eventReporter(
  options: CommonOptions,
  reporter: ProgressReporter | undefined,
): Promise<NonNullable<OpenOptions['onEvent']>> {
  const { warnOfFailures } = await import('@walrus-log/actors/internal/log/host/unheard-events.js')
  const warn = warnOfFailures(placeOf(options))
  if (reporter === undefined) return warn
  const report = storeReporter(reporter)
  return (event) => (event.type.startsWith('store-') ? report(event) : warn(event))
}

async function closingAfter<Result>(walrus: Walrus, use: (walrus: Walrus) => Promise<Result>): Promise<Result> {
  try {
    return await use(walrus)
  } finally {
    await walrus.close()
  }
}

/** Loads the log's code only here, so that help and complaints about arguments are there at once. */
export async function openLog(options: CommonOptions, opening: Opening): Promise<Walrus> {
  // Most commands write little, and are over before threads for that would have started.
  const { readOnly = false, writers = 'inline', onEvent, signal, create } = opening
  const { dir, namespace, cluster, credentials } = options
  if (cluster === undefined) {
    if (!isUrl(dir) && !create) existingLogDirectory(options)
    const { Walrus } = await import('@walrus-log/actors')
    // A reader refuses an empty prefix, where a writer would create a log.
    if (isUrl(dir) && !readOnly && !create) await (await Walrus.open(dir, { namespace, readOnly: true })).close()
    const store = readOnly ? undefined : await storeOfDirectory(options)
    return Walrus.open(dir, { namespace, readOnly, store, writers, onEvent }).catch(explainLock)
  }
  await requireListener(cluster)
  const { Cluster } = await import('@walrus-log/cluster/internal/client/cluster.js')
  return Cluster.connect(cluster, { ...credentials, onEvent, signal, timeoutMs: timeoutMsOf(options) })
}

/** The library suggests `readOnly`, which is no flag, and no help to a command that writes. */
function explainLock(error: unknown): never {
  if (!isWalrusError(error) || error.code !== 'LOCKED' || error.pid === undefined) throw error
  const message = `process ${error.pid} writes the log; stop it first, or use the API in that application`
  throw new WalrusError('LOCKED', message, { pid: error.pid, cause: error })
}

/** An application waits for nodes that are starting. A person has more likely mistyped the address, so the command fails at once. */
export async function requireListener(addresses: readonly string[]): Promise<void> {
  const attempts = addresses.map(async (address) => (await TextClient.connect(parseAddress(address))).close())
  await Promise.any(attempts).catch(({ errors }: AggregateError) => Promise.reject(errors[0]))
}

export function timeoutMsOf({ timeout }: CommonOptions): number | undefined {
  return timeout === undefined ? undefined : Math.ceil(timeout * 1000)
}

/** What people call the log: its directory, or the cluster's addresses. */
export function placeOf({ dir, cluster }: CommonOptions): string {
  return cluster?.join() ?? dir
}

/** A topic that must be there already. The error lists those that are. */
export async function existingTopic(walrus: Walrus, name: string): Promise<Topic> {
  return (await import('@walrus-log/console/internal/operations/operation.js')).existingTopic(walrus, name)
}
