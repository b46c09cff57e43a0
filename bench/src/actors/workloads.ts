/**
 * The workloads: numbered nodes that send each other messages. Every transport (actors, ports, comlink) runs the same nodes on the same
 * threads, so only the message path differs.
 */

/** A node's message handlers, which the transport calls one at a time. The driver sends `start`. */
export interface Node {
  start(count: number): unknown
  work(value: unknown): unknown
  /** Sent after a sender's last `work` message. `sent` is the number of messages that the sender sent to this node. */
  last(sent: number): unknown
  ping(from: number): unknown
  pong(): unknown
  hop(left: number): unknown
}

/** A node's interface to its transport. A send returns false if the mailbox is full, which never happens on an unbounded transport. */
export interface Post {
  to(node: number): Node
  ready(node: number): Promise<void>
  /** Notifies the driver, which waits for `Workload.dones` calls. */
  done(): void
}

export interface Workload {
  nodes: number
  threads: number
  /** Node `n` runs on thread `n % threads`. A pinned node has its thread to itself. */
  placement: 'pinned' | 'shared'
  /** The number of nodes that receive `start`. The operations are divided among them. */
  starters: number
  /** The number of `done` calls that end a run. */
  dones: number
  /** Tasks in flight when the workload runs on a pool; undefined if it cannot run on one. */
  tasksAtOnce: number | undefined
  /** The argument of a pool task. */
  valueFor: (number: number) => unknown
  makeNode(self: number, post: Post): Partial<Node>
}

const bytes64 = new Uint8Array(64).fill(7)
const RING_NODES = 100
/** The same actor counts as in the Savina suite. */
const FORK_JOIN_ACTORS = 60
const BIG_ACTORS = 120

/** Sends `count` messages round-robin to `receivers`, as fast as they accept them, then a `last` to each. */
async function burst(
  post: Post,
  receivers: readonly number[],
  count: number,
  valueFor: (number: number) => unknown,
): Promise<void> {
  for (let number = 0; number < count;) {
    const receiver = receivers[number % receivers.length]
    if (post.to(receiver).work(valueFor(number)) === false) await post.ready(receiver)
    else number++
  }
  for (const [index, receiver] of receivers.entries()) {
    const sent = Math.ceil((count - index) / receivers.length)
    while (post.to(receiver).last(sent) === false) await post.ready(receiver)
  }
}

/** Counts `work` messages until every sender has sent `last`, and checks the total. */
function makeCounter(senders: number, post: Post, onWork: (value: unknown) => void): Partial<Node> {
  let lasts = 0
  let taken = 0
  return {
    work(value) {
      taken++
      onWork(value)
    },
    last(sent) {
      taken -= sent
      if (++lasts % senders !== 0) return
      if (taken !== 0) throw new Error(`${taken} more messages were handled than sent`)
      post.done()
    },
  }
}

/** Each sender has its own thread, and node 0 counts their messages. */
function fanIn(senders: number, valueFor: (number: number) => unknown): Workload {
  return {
    nodes: senders + 1,
    threads: senders + 1,
    placement: 'pinned',
    starters: senders,
    dones: 1,
    // Senders on different threads cannot share a pool.
    tasksAtOnce: senders === 1 ? Number.POSITIVE_INFINITY : undefined,
    valueFor,
    makeNode(self, post) {
      if (self > 0) return { start: (count: number) => burst(post, [0], count, valueFor) }
      return makeCounter(senders, post, () => {})
    },
  }
}

/** `tokens` messages circle a ring in which adjacent nodes are on different threads. */
function ring(tokens: number): Workload {
  return {
    nodes: RING_NODES,
    threads: 2,
    placement: 'shared',
    starters: tokens,
    dones: tokens,
    tasksAtOnce: tokens,
    valueFor: (number) => number,
    makeNode(self, post) {
      const next = (self + 1) % RING_NODES
      const hop = (left: number): void => {
        if (left === 0) post.done()
        else if (post.to(next).hop(left - 1) === false) throw new Error('a mailbox in the ring is unexpectedly full')
      }
      return { start: hop, hop }
    },
  }
}

const pingPong: Workload = {
  nodes: 2,
  threads: 2,
  placement: 'pinned',
  starters: 1,
  dones: 1,
  tasksAtOnce: 1,
  valueFor: (number) => number,
  makeNode(self, post) {
    let left = 0
    const other = 1 - self
    const ping = (): void => void post.to(other).ping(self)
    return {
      start(count) {
        left = count
        ping()
      },
      ping: () => post.to(other).pong(),
      pong() {
        if (--left === 0) post.done()
        else ping()
      },
    }
  },
}

const thetaOf = (number: number): number => number + 0.5

/** The same computation as in the Savina suite. */
export function compute(theta: number): number {
  const sine = Math.sin(theta)
  return sine * sine
}

/** The last node distributes work to all the others. */
const forkJoin: Workload = {
  nodes: FORK_JOIN_ACTORS + 1,
  threads: 2,
  placement: 'shared',
  starters: 1,
  dones: FORK_JOIN_ACTORS,
  tasksAtOnce: Number.POSITIVE_INFINITY,
  valueFor: thetaOf,
  makeNode(self, post) {
    const workers = Array.from({ length: FORK_JOIN_ACTORS }, (_, index) => index)
    if (self === FORK_JOIN_ACTORS) return { start: (count: number) => burst(post, workers, count, thetaOf) }
    let sum = 0
    return makeCounter(1, post, (theta) => {
      sum += compute(theta as number)
      if (Number.isNaN(sum)) throw new Error('a message was not a number')
    })
  },
}

/** Each node pings a random other node, and waits for the pong before the next ping. */
const big: Workload = {
  nodes: BIG_ACTORS,
  threads: 2,
  placement: 'shared',
  starters: BIG_ACTORS,
  dones: BIG_ACTORS,
  // Tasks cannot send messages to each other.
  tasksAtOnce: undefined,
  valueFor: (number) => number,
  makeNode(self, post) {
    let state = self + 1
    let left = 0
    const pingAny = (): void => {
      state = (Math.imul(state, 1664525) + 1013904223) >>> 0
      const other = (self + 1 + ((state >>> 8) % (BIG_ACTORS - 1))) % BIG_ACTORS
      post.to(other).ping(self)
    }
    return {
      start(count) {
        left = count
        pingAny()
      },
      ping: (from) => post.to(from).pong(),
      pong() {
        if (--left === 0) post.done()
        else pingAny()
      },
    }
  },
}

export const WORKLOADS = {
  'tell-object': fanIn(1, (number) => ({ id: number, name: 'small object', value: number / 2, isNew: true })),
  'tell-bytes-64': fanIn(1, () => bytes64),
  'fan-in-2': fanIn(2, (number) => number),
  'fan-in-8': fanIn(8, (number) => number),
  'ring-1': ring(1),
  'ring-100': ring(RING_NODES),
  counting: fanIn(1, () => 1),
  'ping-pong': pingPong,
  'fork-join': forkJoin,
  big,
} satisfies Record<string, Workload>

export type WorkloadName = keyof typeof WORKLOADS
