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
export const REASONS = `Where the time goes, according to \`perf\` on the nodes:

- **Waiting clients** are limited by the two cores, not by the disk. Most of the time is spent in JavaScript, with no single hot function, and
  the CPU caches are cold after each thread switch. An application's entries also make a round trip to its forwarding thread, which text-protocol
  clients avoid. The bare loop in Node runs one thread and a few lines of code per node, and its clients are in Go.
- **Pipelines and readers** spend their time copying. Each node assembles a batch from the chunks that it reads from the socket, and each append frame has a
  CRC-32. A reader fetches the next 1 MiB while it processes the previous chunk.

A restarted node first reads the open segments of its replicas. If a second node is killed before that finishes, only one node of
three is available, and clients stall for seconds. The benchmark therefore runs \`walrus cluster wait\` between kills.`
