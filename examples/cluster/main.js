// Writes flights to three nodes while one is killed and restarted, and another loses its disk and is replaced.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { flightsAt } from './check.js'
import { Nodes } from './nodes.js'
import { pour } from './pour.js'
import { count, View } from './view.js'

const { values: options } = parseArgs({
  options: {
    records: { type: 'string', default: '60000' },
    json: { type: 'boolean', default: false }, // prints only a machine-readable summary
  },
})
const CLIENTS = 3
const LEASES = 12

process.once('SIGINT', () => process.exit(130)).once('SIGTERM', () => process.exit(143))

const AIRPORTS = ['ATL', 'DEN', 'LAX', 'ORD', 'SEA', 'SFO']
const entries = Array.from({ length: Number(options.records) }, (_, number) => {
  const [origin, destination] = [AIRPORTS[number % 6], AIRPORTS[(number + 1 + (number % 5)) % 6]]
  return JSON.stringify({ number, origin, destination, delayMinutes: (number * 7919) % 97 })
})

const view = new View(entries.length, options.json)
const nodes = new Nodes({
  WALRUS_MAX_SEGMENT_ENTRIES: String(Math.ceil(entries.length / LEASES)),
  WALRUS_MONITOR_CHECK_MS: '100',
})
/** @param {number} id */
const start = async (id) => {
  view.node(id, 'starts')
  await nodes.start(id)
  view.node(id, 'up')
}

const stopDrawing = view.begin()
for (const id of [1, 2, 3]) await start(id)
view.say('three nodes run, each a process with a folder of its own')
await nodes.ask('REGISTER flights')
view.say('clients put flights into one topic, which the nodes write in turn')

let acknowledged = 0
let lastAt = performance.now()
let longestPauseMs = 0
const clients = Array.from({ length: CLIENTS }, (_, client) =>
  pour(
    nodes,
    client,
    entries.filter((_entry, number) => number % CLIENTS === client),
    (node) => {
      const now = performance.now()
      longestPauseMs = Math.max(longestPauseMs, now - lastAt)
      lastAt = now
      acknowledged++
      view.acknowledged(node)
    },
  ),
)
/** @param {number} share */
const until = async (share) => {
  while (acknowledged < share * entries.length) await sleep(20)
}

let leader = 0
let failovers = 0
let isOver = false
const watching = (async () => {
  while (!isOver) {
    const { segment_leaders: leaders, leader_node: now } = JSON.parse(await nodes.ask('STATE flights'))
    if (leader !== 0 && now !== leader && !nodes.running.has(leader)) {
      failovers++
      view.say(`node ${now} goes on where node ${leader} was killed`)
    }
    leader = now
    view.leases(Object.values(leaders))
    await sleep(50)
  }
})()

await until(0.25)
const killed = leader
view.say(`node ${killed}, which writes the topic, is killed`)
view.node(killed, 'killed')
await nodes.kill(killed)
await until(0.45)
view.say(`node ${killed} is started again`)
await start(killed)

await until(0.6)
const replaced = leader === killed ? (killed % 3) + 1 : leader
view.say(`node ${replaced} is killed, and its data is deleted`)
view.node(replaced, 'no data')
await nodes.kill(replaced)
nodes.deleteData(replaced)
view.say(`node 4 is started, to take the place of node ${replaced}`)
await start(4)
await nodes.cluster('remove', String(replaced))
view.node(replaced, 'removed')

await Promise.all(clients)
isOver = true
await watching
view.say(`all ${count(entries.length)} flights are acknowledged; the longest pause was ${count(longestPauseMs)} ms`)

const partition = async () => JSON.parse(await nodes.cluster('status', '--json')).topics[0].partitions[0]
while (!(await partition()).replicas.includes(4)) await sleep(20)
const { next: recordsCount } = await partition()
await flightsAt(nodes.dataDir, 4, recordsCount)
view.say('node 4 has all records on its own disk, so the others are stopped')
for (const id of nodes.running.keys()) {
  if (id === 4) continue
  await nodes.stop(id)
  view.node(id, 'stopped')
}
const found = await flightsAt(nodes.dataDir, 4, recordsCount)
const verified = verify(found, entries.length)
await nodes.stop(4)
stopDrawing()
view.say(`${count(verified)} flights were read back from node 4, each client's in order`)
if (options.json) {
  const seconds = Number((performance.now() / 1000).toFixed(1))
  console.log(
    JSON.stringify({
      records: acknowledged,
      verified,
      storedTwice: recordsCount - verified,
      failovers,
      longestPauseMs: Math.round(longestPauseMs),
      seconds,
    }),
  )
}

/** Checks that every flight is present, and that each client's flights first appear in order. @param {number[]} numbers @param {number} count */
function verify(numbers, count) {
  const next = Array.from({ length: CLIENTS }, (_, client) => client)
  for (const number of numbers) {
    const client = number % CLIENTS
    assert(number <= next[client], `flight ${next[client]} is missing or out of order`)
    if (number === next[client]) next[client] += CLIENTS
  }
  assert(
    next.every((number) => number >= count),
    'flights are missing',
  )
  return next.reduce((sum, number, client) => sum + (number - client) / CLIENTS, 0)
}
