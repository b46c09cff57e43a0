import type { Figures } from './running-cluster.js'

/** A lower or upper bound on a contender's figure, or on its ratio to the figure of `against`. */
export interface Aim {
  name: string
  figure: keyof Figures
  against?: string
  least?: number
  most?: number
}

export const AIMS: readonly Aim[] = [
  { name: 'walrus', figure: '1', against: 'bare', least: 0.45 },
  { name: 'walrus', figure: '16', against: 'bare', least: 0.5 },
  { name: 'walrus', figure: '100', against: 'bare', least: 0.8 },
  { name: 'walrus', figure: 'pipelined', against: 'bare', least: 0.7 },
  { name: 'walrus', figure: 'pipelined', against: 'kafka', least: 1.5 },
  { name: 'walrus', figure: 'read', least: 400_000 },
  { name: 'walrus', figure: 'read', against: 'kafka', least: 0.7 },
  { name: 'walrus', figure: 'memory', against: 'kafka', most: 1 / 3 },
  { name: 'walrus', figure: 'pause', most: 1 },
  { name: 'walrus-text', figure: '1', against: 'bare', least: 0.4 },
  { name: 'walrus-text', figure: '16', against: 'bare', least: 0.4 },
  { name: 'walrus-text', figure: '100', against: 'bare', least: 0.4 },
]

/** The aim for the `topics` workload: a minimum for our rate divided by the faster peer's rate. */
export const TOPICS_AIM = { name: 'walrus', peers: ['kafka', 'nats'], least: 3 }

/** Text for the page, based on profiles of the nodes. */
export const REASONS = `Where the time goes, by \`perf\` on the nodes:

- **Clients that wait** are bound by the two cores, and not by the disk. Most of the time is JavaScript without any hot function, which finds
  the processor's caches cold after each change of thread. An application's entry also goes to its forwarding thread and back, which a client of the text
  protocol is spared. The bare loop in Node has one thread and a few lines for each node, and its clients are in Go.
- **Pipelines and readers** pay for copies. In each node, a batch is put together from the socket's pieces, and the frame of an append has a
  CRC-32. A reader has one piece of 1 MiB under way while it works on the one before.

A node that has started again first reads the open segments of its replicas. A second node that is killed before that is done leaves one of
three, and clients wait for seconds. So the benchmark waits for \`walrus cluster wait\` between its kills.`
