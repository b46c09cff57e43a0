import type { Kind } from './workload.js'

/**
 * Whether the producer's own thread writes the log. This is the case for a single producer that is paced or awaits each acknowledgement,
 * since a writer thread would only add the cost of a wake-up.
 */
export const isInline = ({ kind, depth }: { kind: Kind; depth: number }, producers: number): boolean =>
  producers === 1 && (depth === 1 || kind === 'tail')
