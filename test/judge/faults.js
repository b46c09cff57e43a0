// The faults of a cluster, and their order. A seed fixes the order, the durations and the targets, except that the coordinator is whichever
// node has that role at the time.

/** @typedef {import('../chaos/member.js').Member} Member */
/** @typedef {import('./network.js').Direction} Direction */
/**
 * @typedef {object} Targets
 * @property {Member} node the coordinator for half of the faults, and otherwise any node
 * @property {Member[]} others the other two nodes
 * @property {Member} application
 * @property {Member[]} applications
 */
/** @typedef {{ directions: Direction[], text: string }} Cut */
/** @typedef {[member: Member, signal: import('../chaos/member.js').Signal]} Signalling */
/** @typedef {{ name: string, isAimed: boolean, node: number, application: number, length: number }} Fault `length` is in [0, 1) */

/** Restarts fall on both sides of the 3 s after which a silent node is considered dead. */
const DOWN_MS_MAX = 4000
/** Most freezes and partitions also outlast the 5 s after which a silent application is considered dead. */
const SILENT_MS_MIN = 3000
const SILENT_MS_MAX = 9000

/** @type {Record<string, (targets: Targets) => Signalling[]>} */
const SIGNALS = {
  kill: ({ node }) => [[node, 'SIGKILL']],
  stop: ({ node }) => [[node, 'SIGTERM']],
  freeze: ({ node }) => [[node, 'SIGSTOP']],
  'freeze-two': ({ others }) => others.map((other) => [other, 'SIGSTOP']),
  'kill-all': ({ node, others }) => [node, ...others].map((each) => [each, 'SIGKILL']),
  'kill-application': ({ application }) => [[application, 'SIGKILL']],
  'freeze-application': ({ application }) => [[application, 'SIGSTOP']],
  'kill-and-freeze': ({ node, application }) => [
    [node, 'SIGKILL'],
    [application, 'SIGSTOP'],
  ],
}

/** @param {Member[]} senders @param {Member[]} receivers @returns {Direction[]} */
const directionsOf = (senders, receivers) =>
  senders.flatMap((from) => receivers.map((to) => /** @type {Direction} */ ([from.name, to.name])))
/** @param {Member[]} members */
const namesOf = (members) => members.map(({ name }) => name).join(', ')

/** @param {Member[]} senders @param {Member[]} receivers @returns {Cut} */
const oneWay = (senders, receivers) => ({
  directions: directionsOf(senders, receivers),
  text: `from ${namesOf(senders)} to ${namesOf(receivers)}`,
})

/** @param {Member[]} left @param {Member[]} right @returns {Cut} */
const bothWays = (left, right) => ({
  directions: [...directionsOf(left, right), ...directionsOf(right, left)],
  text: `between ${namesOf(left)} and ${namesOf(right)}`,
})

/** @type {Record<string, (targets: Targets) => Cut>} */
const PARTITIONS = {
  // The applications still reach the node, which may believe that it leads.
  isolate: ({ node, others }) => bothWays([node], others),
  mute: ({ node, others }) => oneWay([node], others),
  deafen: ({ node, others }) => oneWay(others, [node]),
  // The third node reaches both sides.
  bridge: ({ node, others }) => bothWays([node], [others[0]]),
  // One application is left with the minority.
  split: ({ node, others, application, applications }) =>
    bothWays([node, application], [...others, ...applications.filter((each) => each !== application)]),
  'isolate-application': ({ node, others, application }) => bothWays([application], [node, ...others]),
  // The application's calls take effect, but it receives no answer.
  'deafen-application': ({ node, others, application }) => oneWay([node, ...others], [application]),
  // The cluster sees no fault, so the application has no failover to wait for.
  'hide-node': ({ node, application }) => bothWays([application], [node]),
}

export const SIGNAL_NAMES = Object.keys(SIGNALS)
export const FAULT_NAMES = [...Object.keys(PARTITIONS), ...SIGNAL_NAMES]

/**
 * Yields faults without end. Partitions and signals alternate, so that a short run has both, and each fault occurs before any of its sort repeats.
 *
 * @param {() => number} random
 * @param {string[]} names the faults to choose from
 * @returns {Generator<Fault, never>}
 */
export function* scheduleOf(random, names) {
  /** @param {number} limit */
  const below = (limit) => Math.floor(random() * limit)
  const decks = [PARTITIONS, SIGNALS]
    .map((table) => names.filter((name) => name in table))
    .filter((all) => all.length > 0)
    .map((all) => ({ all, left: [...all] }))
  for (;;) {
    for (const { all, left } of decks) {
      if (left.length === 0) left.push(...all)
      const [name] = left.splice(below(left.length), 1)
      yield { name, isAimed: below(2) === 0, node: below(3), application: below(3), length: random() }
    }
  }
}

/**
 * Resolves once the fault has ended.
 *
 * @param {import('./deployment.js').Deployment | import('./shared-deployment.js').SharedDeployment} deployment
 * @param {Fault} fault
 * @param {(line: string, victim: Member | undefined) => void} onBegin called just before each signal or cut. A cut's victim is the application that it isolates
 * @returns {Promise<number | undefined>} for a partition, the bytes that it held back
 */
export async function inflict(deployment, fault, onBegin) {
  const { nodes, applications, network } = deployment
  const node = (fault.isAimed && (await deployment.maybeCoordinator())) || nodes[fault.node]
  const others = nodes.filter((other) => other !== node)
  // In a shared log, the node is one of the applications.
  const application = applications[fault.application] === node ? others[0] : applications[fault.application]
  const targets = { node, others, application, applications }
  const silentMs = Math.round(SILENT_MS_MIN + fault.length * (SILENT_MS_MAX - SILENT_MS_MIN))
  if (network !== undefined && fault.name in PARTITIONS) {
    const { directions, text } = PARTITIONS[fault.name](targets)
    onBegin(
      `${fault.name}: no traffic ${text} for ${silentMs} ms`,
      directions.flat().includes(application.name) ? application : undefined,
    )
    return network.partition(directions, silentMs)
  }
  const disturbances = SIGNALS[fault.name](targets).map(([member, signal]) => {
    const ms = signal === 'SIGSTOP' ? silentMs : Math.round(fault.length * DOWN_MS_MAX)
    onBegin(`${fault.name}: ${signal} to ${member.name} for ${ms} ms`, member)
    return member.disturb(signal, ms)
  })
  await Promise.all(disturbances)
  return undefined
}
