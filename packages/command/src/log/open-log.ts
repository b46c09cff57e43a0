// Opens a local log, or connects to a cluster, for the duration of a subcommand.

import { existsSync } from 'node:fs'
import path from 'node:path'
import type { OpenOptions, Topic, Walrus } from '@walrus-log/actors'
import { TextClient } from '@walrus-log/cluster/internal/text/text-client.js'
import {
  isDirectoryShared,
  isWalrusError,
  processWarning,
  SHARED_FOLDER,
  systemErrorCode,
  WalrusError,
} from '@walrus-log/core'
import type { CommonOptions } from '../context.js'
import { parseAddress } from '../options/option-values.js'
import type { Output } from '../output/output.js'
import { ProgressReporter } from '../output/progress-reporter.js'
import { storeReporter } from '../output/store-reporter.js'
import { existingLogDirectory, isUrl } from './log-directory.js'
import { actAsLogUser } from './log-user.js'
import { hasStore, storeOfDirectory } from './mirrored-log.js'

export type OpenLogOptions = Pick<OpenOptions, 'readOnly' | 'onEvent' | 'writers'> & {
  signal?: AbortSignal
  /** Create the log if it does not exist. */
  create?: boolean
  /** Receives the progress and warnings of the log's object store. */
  stderr?: Output
}

/**
 * Opens an existing log or connects to a cluster, calls `use`, and closes it. With `readOnly`, another process may be writing the log.
 * `signal` cancels the wait for a cluster.
 */
export async function withLog<Result>(
  options: CommonOptions,
  use: (walrus: Walrus) => Promise<Result>,
  opening: OpenLogOptions = {},
): Promise<Result> {
  const { stderr } = opening
  const reporter = stderr !== undefined && hasStore(options) ? new ProgressReporter(stderr) : undefined
  if (reporter === undefined && opening.onEvent === undefined) return closingAfter(await openLog(options, opening), use)
  const report = await eventReporter(options, reporter)
  const onEvent: OpenLogOptions['onEvent'] = (event) => {
    report(event)
    opening.onEvent?.(event)
  }
  try {
    return await closingAfter(await openLog(options, { ...opening, onEvent }), use)
  } finally {
    reporter?.end()
  }
}

/** Returns a listener that shows store events on `reporter`. It also warns of other failures, as the log itself does if it has no listener. */
export async function eventReporter(
  options: CommonOptions,
  reporter: ProgressReporter | undefined,
): Promise<NonNullable<OpenOptions['onEvent']>> {
  const { warnOfFailures } = await import('@walrus-log/actors/internal/log/host/event-warnings.js')
  const warn = warnOfFailures(locationOf(options))
  if (reporter === undefined) return warn
  const report = storeReporter(reporter)
  return (event) => (event.type.startsWith('store-') ? report(event) : warn(event))
}

async function closingAfter<Result>(walrus: Walrus, use: (walrus: Walrus) => Promise<Result>): Promise<Result> {
  try {
    return await use(walrus)
  } finally {
    await walrus.close().catch((error: Error) => {
      // The command has done its work, and the applications that share the log will upload it.
      const { directory } = walrus
      if (systemErrorCode(error) !== 'STORE_UNAVAILABLE') throw error
      if (!existsSync(path.join(directory, SHARED_FOLDER)) || !isDirectoryShared(directory)) throw error
      processWarning(error.message, 'WALRUS_NOT_STORED')
    })
  }
}

/** Imports the log's code lazily, so that help and usage errors appear without delay. */
export async function openLog(options: CommonOptions, opening: OpenLogOptions): Promise<Walrus> {
  // Default to inline writers, because most commands write little and would finish before writer threads had started.
  const { readOnly = false, writers = 'inline', onEvent, signal, create } = opening
  const { dir, namespace, cluster, credentials } = options
  if (cluster === undefined) {
    if (!isUrl(dir) && !create) existingLogDirectory(options)
    if (!readOnly) actAsLogUser(options)
    const { Walrus } = await import('@walrus-log/actors')
    // Check that the log exists: a read-only open rejects an empty prefix, whereas a writer would create a log.
    if (isUrl(dir) && !readOnly && !create) await (await Walrus.open(dir, { namespace, readOnly: true })).close()
    const store = readOnly ? undefined : await storeOfDirectory(options)
    const { openOrJoin } = await import('@walrus-log/ingest/internal/open-or-join.js')
    return openOrJoin(dir, { namespace, readOnly, store, onEvent, writers }).catch(explainLock)
  }
  await requireListener(cluster)
  const { Cluster } = await import('@walrus-log/cluster/internal/client/cluster.js')
  return Cluster.connect(cluster, { ...credentials, onEvent, signal, timeoutMs: timeoutMsOf(options) })
}

/** Rewords a `LOCKED` error. The library's message suggests `readOnly`, which is not a flag and does not help a command that writes. */
function explainLock(error: unknown): never {
  if (!isWalrusError(error) || error.code !== 'LOCKED' || error.pid === undefined) throw error
  const message = `process ${error.pid} writes the log; stop it first, or use the API in that application`
  throw new WalrusError('LOCKED', message, { pid: error.pid, cause: error })
}

/** Fails at once if no address accepts connections. The library waits for nodes to start, but here a mistyped address is more likely. */
export async function requireListener(addresses: readonly string[]): Promise<void> {
  const attempts = addresses.map(async (address) => (await TextClient.connect(parseAddress(address))).close())
  await Promise.any(attempts).catch(({ errors }: AggregateError) => Promise.reject(errors[0]))
}

export function timeoutMsOf({ timeout }: CommonOptions): number | undefined {
  return timeout === undefined ? undefined : Math.ceil(timeout * 1000)
}

/** The log's name in the output: its directory, or the cluster's addresses. */
export function locationOf({ dir, cluster }: CommonOptions): string {
  return cluster?.join() ?? dir
}

/** Opens an existing topic. If it is missing, the error lists the available topics. */
export async function existingTopic(walrus: Walrus, name: string): Promise<Topic> {
  return (await import('@walrus-log/console/internal/operations/operation.js')).existingTopic(walrus, name)
}
