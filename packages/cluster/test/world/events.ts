import { chooseFaults } from '../../../core/test/simulation/run-seeds.js'
import { below, type Random } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { isClusterHealthy } from './checks.js'
import { Client } from './clients.js'
import type { World, WorldNode } from './world.js'

/** The targets of an event. */
export interface Scene {
  world: World
  node: WorldNode
  /** A second random node, which may be the same as `node`. */
  other: WorldNode
  topics: readonly string[]
  clients: readonly Client[]
}

/** For a lasting fault, returns a function that ends it. */
type Action = (scene: Scene) => (() => void) | Promise<unknown> | undefined

export type WorldEvent = [name: string, weight: number, action: Action]

/** Faults that make one node unavailable while they last. */
export const OUTAGES: WorldEvent[] = [
  ['is killed', 2, ({ world, node }) => down(world, [node], false)],
  ['loses its power', 2, ({ world, node }) => down(world, [node], true)],
  ['stands still', 2, ({ world, node }) => freeze(world, [node])],
  ['is cut off', 1, ({ world, node }) => cut(world, [node], world.nodes, true)],
  ['receives no messages', 0.7, ({ world, node }) => cut(world, world.nodes, [node], false)],
  ['cannot send messages', 0.7, ({ world, node }) => cut(world, [node], world.nodes, false)],
  ['cannot be dialled', 1.5, blockIncoming],
  ['has a full disk', 1, ({ world, node }) => fill(node, world.random() < 0.5 ? 0 : world.random() * 5000)],
  ['has a disk that hangs', 1, ({ node }) => hang(node)],
]

/** All faults and operator actions, including operator mistakes. */
export const EVENTS: WorldEvent[] = [
  ...OUTAGES,
  ['dies at a call to its disk', 1.5, dieSoon],
  ['loses its power with all others', 0.5, ({ world }) => down(world, world.nodes, true)],
  ['changes its address with another', 0.4, swap],
  ['is down while a new node has its address', 0.7, reuseAddress],
  ['loses its own actor', 0.4, ({ node }) => void node.program?.endOwnActor()],
  ['and all others have logs that nobody reads', 0.7, stopReading],
  ['is asked for a topic that cannot be', 0.3, registerWrong],
  ['is restarted at once', 1.5, restart],
  ['is stopped', 1, stop],
  ['starts before its disk is mounted', 0.5, mountLate],
  ['runs while all others are frozen', 0.5, ({ world, node }) => freeze(world, othersOf(world, node))],
  ['is cut from another', 1, ({ world, node, other }) => cut(world, [node], [other], true)],
  ['cannot send to another', 1, ({ world, node, other }) => cut(world, [node], [other], false)],
  ['loses its connections', 0.5, ({ world, node }) => void world.net.reset(node.host)],
  ['and all others lose messages', 1.5, loseMessages],
  ['loses a data thread', 1.5, killThread],
  ['has a data thread that hangs', 1.5, hangThread],
  ['has closed thread ports', 1.5, closeThreadPorts],
  ['has a slow disk', 1, slowDown],
  ['has a slow disk, and another is restarted', 0.7, slowDownAndRestart],
  ['has a disk that fails at times', 1, failAtTimes],
  ['sees clients hang up', 0.5, hangUp],
  ['sees a node join', 0.7, ({ world }) => join(world, false)],
  ['sees a node forget --join', 0.2, ({ world }) => join(world, true)],
  ['finds a flipped bit', 1, (scene) => damage(scene, rotRecords)],
  ['loses a topic', 0.7, (scene) => damage(scene, loseRecords)],
  ['loses its votes', 0.3, (scene) => damage(scene, loseVotes, 3)],
  ['loses its disk', 0.3, (scene) => damage(scene, loseDisk, 3)],
  ['is drained', 0.7, drain],
  ['is removed', 0.5, ({ world, node }) => operate(world, node, 'remove')],
  ['is removed right before another', 0.3, removeTwo],
  ['is removed while another is', 0.3, removeBoth],
  ['is removed while another is down', 0.3, removeWrong],
  ['is removed in place of another, which was destroyed', 0.5, removeAfterLoss],
]

/** More than the maximum number of Raft voters. */
const NODES_MAX = 7

export const oneOf = <Item>(random: Random, items: readonly Item[]): Item => items[below(random, items.length)]

export function chosen<Event extends [string, number, unknown]>(random: Random, events: readonly Event[]): Event {
  let left = random() * events.reduce((sum, [, weight]) => sum + weight, 0)
  for (const event of events) {
    left -= event[1]
    if (left < 0) return event
  }
  return events[0]
}

const othersOf = ({ nodes }: World, node: WorldNode): WorldNode[] => nodes.filter((other) => other !== node)

export function start(world: World, node: WorldNode): void {
  node.isWanted = true
  world.net.dark.delete(node.host)
  world.start(node)
}

/** After a power loss, the host may drop all packets or come back before its node. A node may restart at another address. */
function down(world: World, nodes: readonly WorldNode[], losesPower: boolean): () => void {
  const { random, net } = world
  const dying = [...nodes]
  for (const node of dying) {
    node.isWanted = false
    world.kill(node, losesPower)
    if (losesPower && random() < 0.5) net.dark.add(node.host)
  }
  return () => {
    for (const node of dying) if (random() < 0.2) world.move(node)
    for (const node of dying) start(world, node)
  }
}

/** Simulates dynamically assigned addresses. */
function swap({ world, node, other }: Scene): () => void {
  const both = [node, other].filter(({ isAstray }) => !isAstray)
  const endFault = down(world, both, false)
  return () => {
    if (both.length === 2 && both.every(({ program }) => program === undefined))
      [node.host, other.host] = [other.host, node.host]
    endFault()
  }
}

function reuseAddress({ world, node }: Scene): (() => void) | undefined {
  if (world.nodes.length >= NODES_MAX || !world.serving.includes(node)) return undefined
  const { host } = node
  const endFault = down(world, [node], false)
  world.move(node)
  if (node.host !== host) world.add(false, { host })
  return endFault
}

function stopReading({ world }: Scene): () => void {
  for (const node of world.nodes) node.isUnread = true
  return () => {
    for (const node of world.nodes) node.isUnread = false
  }
}

async function registerWrong({ world, node }: Scene): Promise<void> {
  const name = oneOf(world.random, ['prod/orders', '..', '.hidden', 'trips~1', 'x'.repeat(300)])
  const client = new Client(world, node)
  if ((await client.ask(`REGISTER ${name}`)) === 'OK')
    world.fail(new Error(`node ${node.id} has created the invalid topic ${name}`))
  client.leave()
}

function dieSoon({ world, node }: Scene): () => void {
  node.disk.callsLeft = below(world.random, 30)
  node.disk.isPowerLostWithProcess = world.random() < 0.7
  return () => {
    node.disk.callsLeft = Number.POSITIVE_INFINITY
    start(world, node)
  }
}

/** Restarts the node so quickly that messages to and from its previous incarnation are still in flight. */
function restart({ world, node }: Scene): undefined {
  world.kill(node, world.random() < 0.7)
  start(world, node)
}

/** Briefly runs a process with the node's id and `--join` in an empty directory, at another address. */
function mountLate({ world, node }: Scene): (() => void) | undefined {
  if (world.serving.length < 2 || !world.serving.includes(node)) return undefined
  const endFault = down(world, [node], false)
  // Set `isAstray`, so that the invariant checks do not mistake this process for the real node.
  const empty: WorldNode = { ...node, disk: new SimulatedDisk(), isAstray: true }
  world.move(empty)
  world.start(empty)
  return () => {
    if (empty.node !== undefined) world.fail(new Error(`node ${node.id} serves from an empty directory`))
    world.kill(empty, false)
    endFault()
  }
}

function stop({ world, node }: Scene): () => void {
  void world.stop(node)
  return () => start(world, node)
}

function freeze(world: World, nodes: readonly WorldNode[]): () => void {
  for (const node of nodes) world.pause(node)
  return () => {
    for (const node of nodes) world.unpause(node)
  }
}

function cut({ net }: World, from: readonly WorldNode[], to: readonly WorldNode[], isBothWays: boolean): () => void {
  const pairs = from.flatMap(({ host }) => to.map((other) => [host, other.host]))
  const links = pairs.flatMap(([one, other]) => [`${one}>${other}`, ...(isBothWays ? [`${other}>${one}`] : [])])
  for (const link of links) net.cut.add(link)
  return () => {
    for (const link of links) net.cut.delete(link)
  }
}

function blockIncoming({ world: { net }, node: { host } }: Scene): () => void {
  net.walled.add(host)
  return () => void net.walled.delete(host)
}

function killThread({ world, node }: Scene): undefined {
  const { program } = withThreads(world, node)
  if (program === undefined || program.threads.length === 0) return
  world.count('thread killed')
  program.killThread(oneOf(world.random, program.threads))
}

function hangThread({ world, node }: Scene): (() => void) | undefined {
  const threads = withThreads(world, node).program?.threads ?? []
  if (threads.length === 0) return undefined
  world.count('thread hung')
  return world.hangThread(oneOf(world.random, threads))
}

function closeThreadPorts({ world, node }: Scene): () => void {
  const { host } = withThreads(world, node)
  world.net.closedThreadPorts.set(host, world.random() < 0.5 ? 'refuses' : 'drops')
  return () => void world.net.closedThreadPorts.delete(host)
}

/** Returns `node` if it runs extra data threads, or else another node that does, if any. */
const withThreads = ({ nodes }: World, node: WorldNode): WorldNode =>
  [node, ...nodes].find(({ program }) => program !== undefined && program.threads.length > 0) ?? node

/** Makes some nodes move one replica each to a random thread within `withinMs`. */
export function moveReplicas(world: World, partitions: readonly string[], withinMs: number): void {
  const { random, ways, clock } = world
  if (ways.threads === 1 || partitions.length === 0) return
  for (const node of world.serving) {
    if (random() < 0.4) continue
    const [partition, thread] = [oneOf(random, partitions), random() < 0.2 ? 0 : 1 + below(random, ways.threads - 1)]
    clock.after(random() * withinMs, () => world.isCalm || void world.moveReplica(node, partition, thread))
  }
}

function loseMessages({ world: { net, random } }: Scene): () => void {
  Object.assign(net, { lossRate: random() * 0.3, repeatRate: random() * 0.2, lateRate: random() * 0.1 })
  return () => void Object.assign(net, { lossRate: 0, repeatRate: 0, lateRate: 0 })
}

export function fill({ disk }: WorldNode, bytesFree: number): () => void {
  disk.bytesFree = bytesFree
  return () => {
    disk.bytesFree = Number.POSITIVE_INFINITY
  }
}

function hang(node: WorldNode): () => void {
  node.isHanging = true
  return () => {
    node.isHanging = false
  }
}

function slowDown({ world, node }: Scene): () => void {
  node.slowMs = world.random() * 2500
  return () => {
    node.slowMs = 0
  }
}

function slowDownAndRestart(scene: Scene): () => void {
  const { world, other } = scene
  world.clock.after(world.random() * 200, () => world.isCalm || restart({ ...scene, node: other }))
  return slowDown(scene)
}

function failAtTimes({ world, node: { disk } }: Scene): () => void {
  chooseFaults(disk, world.random)
  return () => disk.rates.clear()
}

function hangUp({ world, clients }: Scene): undefined {
  for (const client of clients) if (world.random() < 0.5) client.hangUp()
}

/** An operator who forgot `--join` notices that the node is alone, and restarts it with the flag. */
function join(world: World, isJoinForgotten: boolean): (() => void) | undefined {
  if (world.nodes.length >= NODES_MAX) return undefined
  const node = world.add(isJoinForgotten)
  if (!isJoinForgotten) return undefined
  return () => {
    if (!node.isAstray) return
    // If the node has founded its own cluster, wipe its directory, as its error message would advise.
    if (node.isAlone) {
      world.kill(node, false)
      node.disk.calmly(() => node.disk.removeTree('/data'))
      Object.assign(node, { isAlone: false, isAstray: false })
    } else world.kill(node, false)
    start(world, node)
  }
}

/** The worlds in which a disk is being damaged or has already been damaged. */
const harmed = new WeakSet<World>()

/**
 * Damages one disk, and only while all replicas have caught up, because no cluster can survive more. The node then either recovers or is
 * replaced.
 */
export async function damage(scene: Scene, harm: (scene: Scene) => void, nodesMin = 2): Promise<void> {
  const { world, node } = scene
  if (harmed.has(world)) return
  harmed.add(world)
  const isPossible =
    (await isClusterHealthy(world, { copiesMin: 2, nodesMin })) &&
    world.serving.includes(node) &&
    world.serving.length >= nodesMin
  if (!isPossible || world.isCalm || world.commands > 0) {
    harmed.delete(world)
    return
  }
  // This world stays in `harmed`, so no other disk is damaged. A flipped bit may go undetected for a long time.
  world.kill(node, false)
  node.disk.calmly(() => harm(scene))
  world.rules?.harmed.add(node.id)
  world.say(`the disk of node ${node.id} is damaged`)
  world.start(node)
}

function rotRecords({ world: { random }, node: { id, disk }, topics }: Scene): void {
  const directory = `/data/node-${id}/${oneOf(random, topics)}/0`
  if (disk.exists(directory)) disk.rot(directory, random)
}

function loseRecords({ world, node: { id, disk }, topics }: Scene): void {
  disk.removeTree(`/data/node-${id}/${oneOf(world.random, topics)}`)
  // Accept the loss, as an operator would. Otherwise a node with a write-ahead log would wait for the missing folder to return.
  disk.removeTree(`/data/node-${id}/.partitions`)
}

function loseVotes({ node: { id, disk } }: Scene): void {
  disk.removeTree(`/data/node-${id}/raft`)
}

function loseDisk({ node }: Scene): void {
  node.disk.removeTree('/data')
}

function drain({ world, node }: Scene): Promise<void> {
  if (world.random() < 0.3) world.clock.after(world.random() * 2000, () => operate(world, node, 'undoDrain'))
  return operate(world, node, 'drain')
}

async function removeTwo({ world, node, other }: Scene): Promise<void> {
  await operate(world, node, 'remove')
  await operate(world, other, 'remove')
}

function removeBoth({ world, node, other }: Scene): Promise<unknown> {
  return Promise.all([operate(world, node, 'remove'), operate(world, other, 'remove')])
}

function removeWrong({ world, node, other }: Scene): () => void {
  const endFault = down(world, [other], true)
  world.clock.after(world.random() * 4000, () => operate(world, node, 'remove'))
  return endFault
}

/** Destroys one node permanently. Then the operator removes a different node by mistake, once the loss can be detected. */
async function removeAfterLoss(scene: Scene): Promise<void> {
  const { world, node, other } = scene
  const destroy = (): void => {
    other.isLost = true
    world.clock.after(4000, () => operate(world, node, 'remove'))
  }
  await damage({ ...scene, node: other }, destroy, 3)
}

/** Sends the command to a random node, without retrying. */
async function operate(world: World, { id }: WorldNode, what: 'drain' | 'undoDrain' | 'remove'): Promise<void> {
  if (world.isCalm || world.serving.length === 0) return
  const asked = oneOf(world.random, world.serving)
  world.say(`node ${asked.id} is asked to ${what} ${id}`)
  world.commands++
  try {
    await world.at(asked)[what](id)
    world.say(`node ${asked.id} has done it: ${what} ${id}`)
  } catch (error) {
    world.say(`node ${asked.id} refuses to ${what} ${id}: ${(error as Error).message}`)
  }
  world.commands--
}
