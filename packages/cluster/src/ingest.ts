import type { IngestHooks, IngestOptions, IngestSummary } from '@walrus-log/ingest'
import { Cluster } from './client/cluster.js'

/**
 * Loads records from files or standard input into a topic, with one thread for each producer. It then reads them back and
 * compares them with the source. It opens and closes the log itself, unless `options.walrus` is one that is already open.
 *
 * Rejects with `INVALID_ARGUMENT` or `TOPIC_MISMATCH` before anything is written. Rejected records, and a stop by `hooks.signal`,
 * are reported in the summary.
 */
export async function ingest(options: IngestOptions, hooks: IngestHooks = {}): Promise<IngestSummary> {
  return (await import('@walrus-log/ingest')).ingest(options, hooks, Cluster.connect)
}
