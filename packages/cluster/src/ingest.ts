import type { IngestHooks, IngestOptions, IngestSummary } from '@walrus-log/ingest'
import { Cluster } from './client/cluster.js'

/**
 * Loads records from files or standard input into a topic, with one thread per producer. It then reads them back and compares them with the
 * source. It opens and closes the log itself, unless you pass an open one as `options.walrus`.
 *
 * Rejects with `INVALID_ARGUMENT` or `TOPIC_MISMATCH` before anything is written. The summary reports rejected records, and whether
 * `hooks.signal` stopped the load.
 */
export async function ingest(options: IngestOptions, hooks: IngestHooks = {}): Promise<IngestSummary> {
  return (await import('@walrus-log/ingest')).ingest(options, hooks, Cluster.connect)
}
