import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { loadState } from '@walrus-log/core'
import { Kafka, logLevel } from 'kafkajs'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster, defineJournaledActor, type Topic, type Walrus } from 'walrus-log'
import { thisMachine } from '#cluster/machine.js'
import { Load } from '../../packages/cluster/test/nodes/load.js'
import { NodeProcesses, type StartNodeOptions, until } from '../../packages/cluster/test/nodes/node-processes.js'
import { valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { TextConnection } from '../../packages/cluster/test/support/text-connection.js'
import { commandFile, walrus as runWalrus, startWalrus } from '../../packages/command/test/support/walrus-command.js'
import { testStore } from '../../packages/store/test/support/s3-server.js'
import { expectMixedJobs, startMixedJobs } from './mixed-jobs.js'
import { Steps } from './steps.js'

// Runs real nodes and clients of two builds together. `npm run test:deep` and `npm run faults files -- --upgrades N` build the last release and
// pass its location in an environment variable.

const EARLIER = process.env['WALRUS_EARLIER_BUILD']
const ROUNDS = Number(process.env['WALRUS_UPGRADES'] ?? 1)
const TIMEOUT_MS = ROUNDS * 600_000
const PAUSE_MS = 20
/** The number of records that each kind of client handles between two restarts. */
const RECORDS_BETWEEN = 30
/**
 * How far a producer may run ahead of its consumer. Both need one round trip per record, so on a slow machine the consumer would never
 * make up for a failover, and every later step would wait for the whole backlog.
 */
const LAG_MAX = 60
const COUNTERS = 8
const DELAY_MS = 200
const TICK_MS = 500
const DAY_MS = 86_400_000

interface Build {
  Cluster: typeof Cluster
  defineJournaledActor: typeof defineJournaledActor
  commandFile: string
}

async function buildAt(root: string): Promise<Build> {
  const { Cluster, defineJournaledActor } = await import(pathToFileURL(path.join(root, 'dist/index.js')).href)
  return { Cluster, defineJournaledActor, commandFile: path.join(root, 'dist/cluster/command/main.js') }
}

const present: Build = { Cluster, defineJournaledActor, commandFile }

/** The steps of the running test. */
let steps: Steps
const step: Steps['step'] = (what, work) => steps.step(what, work)

function upgradeTest(title: string, body: (nodes: NodeProcesses) => Promise<void>): void {
  test.runIf(EARLIER !== undefined)(title, { timeout: TIMEOUT_MS }, () => {
    const nodes = new NodeProcesses()
    steps = new Steps()
    return steps.watch(
      TIMEOUT_MS,
      () => nodes.describeRunning(),
      () => body(nodes),
    )
  })
}

/** Clients that run throughout an upgrade. */
interface Workload {
  name: string
  /** Resolves once the clients have made further progress. */
  more(): Promise<unknown>
  /** Stops the clients, and checks their results. */
  end(): Promise<void>
}

/** Connects a client. Close it before the test ends, because the cleanup hooks kill the nodes first. */
async function connect({ Cluster }: Build, nodes: NodeProcesses, token?: string): Promise<Walrus> {
  const walrus = await step('connect', Cluster.connect(nodes.addresses(), { timeoutMs: 120_000, token }))
  onTestFinished(() => walrus.close())
  return walrus
}

const addressOf = (nodes: NodeProcesses, id: number): string => `127.0.0.1:${nodes.places.get(id)!.clientPort}`
const readAll = <Value>(topic: Topic<Value>): Promise<Value[]> => step(`read ${topic.name}`, valuesOf(topic))
const numbers = (count: number): number[] => Array.from({ length: count }, (_, number) => number)

/**
 * An application with a named producer that appends 0, 1, 2 …, a group member that reads them, and entities that count them. Applications
 * of both builds share the entities' partitions. No call may fail.
 */
async function startProgram({ defineJournaledActor }: Build, walrus: Walrus, name: string): Promise<Workload> {
  const topic = await walrus.topic<number>(name, { codec: 'json' })
  const producer = topic.producer({ producerId: name })
  const consumer = topic.consumer('readers')
  const counter = defineJournaledActor<{ add(): Promise<number> }, number, number>({
    initial: 0,
    apply: (count, added) => count + added,
    commands: (_context, { persist }) => ({ add: () => persist(1, (count) => count) }),
  })
  const counters = await walrus.entities(counter, { topic: 'counters', partitions: 2 })
  const count = async (): Promise<void> => {
    for (let turn = 0; !isOver; turn++, await sleep(PAUSE_MS)) {
      const { ask } = counters.get(`${name} ${turn % COUNTERS}`)
      expect(await ask.with({ id: `${turn}`, timeoutMs: 120_000 }).add()).toBe(1 + Math.floor(turn / COUNTERS))
    }
  }
  const consumed = new Set<number>()
  let appended = 0
  let isOver = false
  const append = async (): Promise<void> => {
    for (; !isOver; await sleep(PAUSE_MS)) if (appended - consumed.size < LAG_MAX) await producer.append(appended++)
  }
  const consume = async (): Promise<void> => {
    for await (const { value } of consumer) consumed.add(value!)
  }
  const running = Promise.all([append(), consume(), count()])
  const untilConsumed = (count: () => number): Promise<unknown> =>
    Promise.race([running, until(`${name} is consumed`, async () => consumed.size >= count())])
  return {
    name: `the ${name} program`,
    async more(): Promise<void> {
      steps.note(`the ${name} program has appended ${appended} records, and consumed ${consumed.size}`)
      const wanted = appended + RECORDS_BETWEEN
      await untilConsumed(() => wanted)
    },
    async end(): Promise<void> {
      isOver = true
      await untilConsumed(() => appended)
      await step('close the consumer', consumer.close())
      await step('finish the last calls', running)
      const stored = await readAll(topic)
      expect(stored, name).toEqual(numbers(appended))
      expect([...consumed], name).toEqual(stored)
      await step('close the client', walrus.close())
    },
  }
}

/** Starts a client that reads entries with `GET` from each node in turn. The returned function reads the rest and checks the result. */
function startGetting(nodes: NodeProcesses, topic: string) {
  const received: string[] = []
  let unanswered = 0
  let isOver = false
  let isAbandoned = false
  onTestFinished(() => {
    isAbandoned = true
  })
  const get = async (): Promise<void> => {
    for (let turn = 0; !isAbandoned; turn++) {
      const connection = new TextConnection(nodes.places.get(1 + (turn % 3))!.clientPort)
      let [answer] = await connection.ask(`STATE ${topic}`)
      for (let count = 0; answer !== undefined && answer !== 'EMPTY' && count < RECORDS_BETWEEN; count++) {
        ;[answer] = await connection.ask(`GET ${topic}`)
        if (answer?.startsWith('OK ')) received.push(answer.slice('OK '.length))
        else if (answer === undefined || answer.startsWith('ERR UNKNOWN_OUTCOME')) unanswered++
      }
      connection.socket.destroy()
      if (isOver && answer === 'EMPTY') return
      await sleep(PAUSE_MS)
    }
  }
  const running = get()
  return async (stored: string[]): Promise<void> => {
    isOver = true
    await running
    const once = new Set(received)
    expect(received).toEqual(stored.filter((value) => once.has(value)))
    // An unanswered request may have consumed an entry.
    expect(stored.length - received.length).toBeLessThanOrEqual(unanswered)
  }
}

/**
 * Schedules 0, 1, 2 … and sets a reminder for each number. Each must fire exactly once. Every step also cancels the record scheduled in the
 * previous step, to check that ids stay valid across builds.
 */
async function startTimers({ defineJournaledActor }: Build, walrus: Walrus, name: string): Promise<Workload> {
  const topic = await walrus.topic<number>(`${name}.due`, { codec: 'json' })
  type Alarm = { set(n: number): Promise<void>; ring(n: number): Promise<void>; rung(): number[] }
  const alarm = defineJournaledActor<Alarm, number[], number>({
    initial: [],
    apply: (rung, n) => [...rung, n],
    commands: (_context, { state, persist, remind }) => ({
      set: async (n) => remind(`alarm ${n}`, { afterMs: DELAY_MS }).ring(n),
      ring: (n) => persist(n),
      rung: () => state(),
    }),
  })
  const { ask } = (await walrus.entities(alarm, { topic: 'alarms', partitions: 2 })).get(name)
  const sorted = (values: number[]): number[] => values.toSorted((left, right) => left - right)
  const fallenDue = async () => [
    sorted(await readAll(topic)),
    sorted(await step(`ask the alarm ${name}`, ask.with({ timeoutMs: 120_000 }).rung())),
  ]
  let count = 0
  let isOver = false
  const schedule = async (): Promise<void> => {
    for (; !isOver; count++, await sleep(DELAY_MS / 2)) {
      await topic.schedule(count, { afterMs: DELAY_MS })
      await ask.with({ id: `${count}`, timeoutMs: 120_000 }).set(count)
    }
  }
  const running = schedule()
  const untilDue = (wanted: number): Promise<unknown> =>
    until(`${wanted} timers of ${name} are due`, async () =>
      (await fallenDue()).every(({ length }) => length >= wanted),
    )
  let pending = await topic.schedule(-1, { afterMs: DAY_MS })
  return {
    name: `the ${name} timers`,
    async more() {
      await Promise.race([running, untilDue(count + 1)])
      expect(await step('cancelScheduled', topic.cancelScheduled(pending.id)), name).toBe(true)
      pending = await step('schedule', topic.schedule(-1, { afterMs: DAY_MS }))
    },
    async end() {
      isOver = true
      await step('finish the last calls', running)
      await untilDue(count)
      expect(await fallenDue(), name).toEqual([numbers(count), numbers(count)])
      await step('close the client', walrus.close())
    },
  }
}

/** A KafkaJS group that reads 0, 1, 2 … from the topic. Records may be redelivered, but not skipped. */
async function startKafkaGroup(kafka: Kafka, walrus: Walrus, name: string): Promise<Workload> {
  const topic = await walrus.topic(name)
  // If the coordinator stops, KafkaJS may restart as a new member, which has to wait until the former member's session expires.
  const consumer = kafka.consumer({
    groupId: 'kafka',
    maxWaitTimeInMs: 100,
    heartbeatInterval: 500,
    sessionTimeout: 10_000,
  })
  onTestFinished(() => consumer.disconnect())
  const consumed = new Set<number>()
  await consumer.subscribe({ topic: name, fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void consumed.add(Number(message.value)) })
  const catchUp = async (): Promise<number> => {
    const { length } = await readAll(topic)
    await until("Kafka's group has caught up", async () => consumed.size >= length)
    return length
  }
  return {
    name: 'the Kafka group',
    more: catchUp,
    async end() {
      const count = await catchUp()
      expect([...consumed]).toEqual(numbers(count))
      const cursor = async () =>
        (await topic.stats()).groups.find(({ group }) => group === 'kafka')?.partitions[0].cursor
      // Add 1 because opening the named producer used up offset 0.
      await step('commit', expect.poll(cursor).toBe(count + 1))
      await step('disconnect KafkaJS', consumer.disconnect())
      await step('close the client', walrus.close())
    },
  }
}

/** Appends 0, 1, 2 … in transactions, and copies them with a stage. Each number must reach the output exactly once. */
async function startStage(walrus: Walrus, name: string): Promise<Workload> {
  const input = await walrus.topic<number>(`${name}.input`, { codec: 'json' })
  const output = await walrus.topic<number>(`${name}.output`, { codec: 'json' })
  const consumer = input.consumer('stage')
  let appended = 0
  let handled = 0
  let isOver = false
  const append = async (): Promise<void> => {
    for (; !isOver; await sleep(PAUSE_MS)) {
      if (appended - handled >= LAG_MAX) continue
      const value = appended++
      await walrus.transaction((tx) => tx.append(input, value))
    }
  }
  const copying = consumer.transform(
    ({ value }, tx) => {
      handled = value! + 1
      tx.append(output, value!)
    },
    { order: 'partition' },
  )
  const running = Promise.all([append(), copying])
  const untilCopied = (count: number): Promise<unknown> =>
    Promise.race([
      running,
      until(`${name}'s stage has copied ${count}`, async () => (await readAll(output)).length >= count),
    ])
  return {
    name: `the ${name} stage`,
    more: () => untilCopied(appended + 1),
    async end() {
      isOver = true
      await untilCopied(appended)
      await step('close the stage', consumer.close())
      await step('finish the last calls', running)
      expect([await readAll(input), await readAll(output)], name).toEqual([numbers(appended), numbers(appended)])
      await step('close the client', walrus.close())
    },
  }
}

/** Runs a recurring record, none of whose occurrences may be skipped or repeated. A pending record must keep its id across builds. */
async function startJobs(walrus: Walrus, name: string): Promise<Workload> {
  const topic = await walrus.topic<string>(`${name}.jobs`, { codec: 'json' })
  await topic.schedule('tick', { id: 'tick', everyMs: TICK_MS, missed: 'each' })
  const declare = () => step('schedule with an id', topic.schedule('later', { id: 'later', afterMs: DAY_MS }))
  await declare()
  return {
    name: `the ${name} jobs`,
    async more() {
      const { length } = await readAll(topic)
      await until(`the job of ${name} recurs`, async () => (await readAll(topic)).length > length)
      expect(await declare(), name).toMatchObject({ status: 'kept' })
    },
    async end() {
      expect(await step('cancelScheduled', topic.cancelScheduled('tick')), name).toBe(true)
      const times: number[] = []
      for await (const batch of topic.read())
        for (const { headers } of batch) times.push(Number(headers!['walrus-due']))
      expect(times, name).toEqual(numbers(times.length).map((count) => times[0] + count * TICK_MS))
      await step('close the client', walrus.close())
    },
  }
}

/** Applications of both builds that share queues. Each must have its jobs run by the other's worker too. */
async function startQueues(clients: Record<string, Walrus>): Promise<Workload> {
  let isOver = false
  const applications = await Promise.all(
    Object.entries(clients).map(async ([name, walrus]) => {
      return { name, jobs: await startMixedJobs(walrus, name), rounds: 0, workers: new Set<string>() }
    }),
  )
  const running = Promise.all(
    applications.map(async (application) => {
      for (; !isOver; application.rounds++, await sleep(DELAY_MS))
        for (const worker of await application.jobs.round(application.rounds)) application.workers.add(worker)
    }),
  )
  return {
    name: 'the queues',
    more() {
      const progress = applications.map((application) => {
        const { name, rounds, workers } = application
        workers.clear()
        const hasProgressed = async () => application.rounds >= rounds + 2 && workers.size === applications.length
        return until(`all workers run jobs of ${name}`, hasProgressed)
      })
      return Promise.race([running, Promise.all(progress)])
    },
    async end() {
      isOver = true
      await step('finish the last rounds', running)
      const total = applications.reduce((sum, { rounds }) => sum + rounds, 0)
      for (const walrus of Object.values(clients)) {
        await step('count the jobs', expectMixedJobs(walrus, total))
        await step('close the client', walrus.close())
      }
    },
  }
}

/** Three nodes that start with the earlier build. */
async function startNodes(
  nodes: NodeProcesses,
  optionsOf: (id: number) => StartNodeOptions,
  commandFlags: string[] = [],
) {
  const earlier = await buildAt(EARLIER!)
  const nameOf = (build: Build): string => (build === present ? 'present' : 'earlier')
  const start = (id: number, build: Build, join?: number) => {
    steps.note(`node ${id} starts with the ${nameOf(build)} build`)
    const options = { ...optionsOf(id), commandFile: build.commandFile, ...(join && { join }) }
    return step(`start node ${id}`, nodes.start(id, options))
  }
  const run = async (build: Build, at: number, ...words: string[]): Promise<string> => {
    const all = [...words, '--cluster', addressOf(nodes, at), ...commandFlags]
    const { child, ended } = startWalrus(all, { commandFile: build.commandFile })
    const what = `the ${nameOf(build)} 'walrus ${words[0]} ${words[1]}'`
    child.stdout!.once('data', () => steps.note(`${what} has answered`))
    const { code, stdout, stderr } = await step(what, ended)
    expect(code, stderr).toBe(0)
    return stdout.trim()
  }
  await start(1, earlier)
  await Promise.all([2, 3].map((id) => start(id, earlier, 1)))

  /** Upgrades the nodes one by one and rolls them back, as docs/operating/upgrading.md describes. */
  async function upgradeAndRollBack(workloads: Omit<Workload, 'end'>[]): Promise<void> {
    const awaitProgress = (when: string): Promise<unknown> =>
      Promise.all(workloads.map(({ name, more }) => step(`progress of ${name} ${when}`, more())))
    for (let round = 0; round < ROUNDS; round++) {
      for (const build of [present, earlier]) {
        for (const id of [1, 2, 3]) {
          await run(id === 2 ? earlier : present, 1 + (id % 3), 'cluster', 'wait', '--timeout', '120')
          const change = `node ${id}'s ${build === present ? 'upgrade' : 'rollback'}`
          steps.note(`node ${id} stops`)
          const [{ code, stderr }] = await step(`stop for ${change}`, nodes.stop(id))
          expect(code, stderr).toBe(0)
          expect(stderr).not.toMatch(/refuses this one|what cannot be|impossible Raft message| error node/)
          await awaitProgress(`during ${change}`)
          await start(id, build)
          await awaitProgress(`after ${change}`)
        }
      }
    }
    await run(present, 1, 'cluster', 'wait', '--timeout', '120')
  }
  return { earlier, run, upgradeAndRollBack }
}

upgradeTest(
  'no records are lost or duplicated during a rolling upgrade and rollback of three nodes under load, with transactions and jobs',
  async (nodes) => {
    const { earlier, run, upgradeAndRollBack } = await startNodes(nodes, () => ({}))
    const topic = 'flights'
    await run(earlier, 1, 'register', topic)
    const load = new Load(nodes, topic)
    onTestFinished(() => load.stop())
    const endGetting = startGetting(nodes, topic)
    const programs = [
      await step('start the earlier program', startProgram(earlier, await connect(earlier, nodes), 'earlier')),
      await step('start the present program', startProgram(present, await connect(present, nodes), 'present')),
    ]
    for (const [name, build] of Object.entries({ earlier, present })) {
      programs.push(await step(`start the ${name} stage`, startStage(await connect(build, nodes), name)))
      programs.push(await step(`start the ${name} jobs`, startJobs(await connect(build, nodes), name)))
    }
    await upgradeAndRollBack([{ name: 'the text clients', more: () => load.more(RECORDS_BETWEEN) }, ...programs])
    for (const { name, end } of programs) await step(`end ${name}`, end())
    await step('end the text clients', load.stop())
    await run(present, 1, 'cluster', 'wait', '--timeout', '120')
    const stored = await nodes.valuesAt(await nodes.holderOf(topic), topic)
    load.check(stored, 'the holder')
    await step('end the GET client', endGetting(stored))
    for (const id of [1, 2, 3])
      await until(
        `node ${id} has the same records`,
        async () => (await nodes.valuesAt(id, topic)).join() === stored.join(),
      )
  },
)

upgradeTest(
  'tokens, tiered storage, scheduled records, reminders and a Kafka group all work throughout an upgrade and a rollback',
  async (nodes) => {
    const { options: store, env } = await step('start the store', testStore())
    const kafkaPorts = [await reservePort(), await reservePort(), await reservePort()]
    const { earlier, run, upgradeAndRollBack } = await startNodes(
      nodes.secured(),
      (id) => ({ env, flags: ['--store', store.url, '--kafka-port', String(kafkaPorts[id - 1])] }),
      ['--secret-file', nodes.secretFile],
    )
    const rights = ['--admin', '*', '--produce', '*', '--consume', '*', '--group', '*']
    const entities = ['--entities', 'counters', '--entities', 'alarms']
    const token = await run(earlier, 1, 'token', 'create', 'shop', ...rights, ...entities)
    const revoked = await run(earlier, 1, 'token', 'create', 'revoked', ...rights)
    await run(earlier, 1, 'token', 'revoke', 'revoked')

    const workloads: Workload[] = []
    for (const [name, build] of Object.entries({ earlier, present })) {
      const walrus = await connect(build, nodes, token)
      await step(
        `create ${name}`,
        walrus.topic(name, { codec: 'json', segmentEntries: 20, localRetention: { bytes: 0 } }),
      )
      workloads.push(await step(`start the ${name} program`, startProgram(build, walrus, name)))
      workloads.push(
        await step(`start the ${name} timers`, startTimers(build, await connect(build, nodes, token), name)),
      )
    }
    const kafka = new Kafka({
      brokers: kafkaPorts.map((port) => `127.0.0.1:${port}`),
      ssl: { ca: (await runWalrus(['secret', 'ca', nodes.secretFile])).stdout },
      sasl: { mechanism: 'plain', username: 'shop', password: token },
      connectionTimeout: 30_000,
      retry: { retries: 1000, maxRetryTime: 500 },
      logLevel: logLevel.INFO,
      logCreator:
        () =>
        ({ log }) =>
          steps.note(`KafkaJS: ${log.message} ${log['error'] ?? ''}`),
    })
    workloads.push(
      await step('start the Kafka group', startKafkaGroup(kafka, await connect(present, nodes, token), 'earlier')),
    )

    // Records are offloaded at every step, so each build reads segments that the other has uploaded.
    const firstOnDisk = (id: number): number =>
      loadState(thisMachine.fs, path.join(nodes.folderOf(id), 'present/0')).offsetFirst
    const moreInTier = async (): Promise<void> => {
      const [id] = nodes.running.keys()
      const before = firstOnDisk(id)
      await until(`node ${id} drops records that the tier has`, async () => firstOnDisk(id) > before)
      const refused = Cluster.connect(nodes.addresses(), { timeoutMs: 120_000, token: revoked })
      await step('connect with a revoked token', expect(refused).rejects.toMatchObject({ code: 'UNAUTHENTICATED' }))
    }
    await upgradeAndRollBack([...workloads, { name: 'the tier', more: moreInTier }])
    for (const { name, end } of workloads) await step(`end ${name}`, end())
  },
)

upgradeTest('applications of both builds share queues throughout an upgrade and a rollback', async (nodes) => {
  const { earlier, upgradeAndRollBack } = await startNodes(nodes, () => ({}))
  const clients = { earlier: await connect(earlier, nodes), present: await connect(present, nodes) }
  const queues = await step('start the queues', startQueues(clients))
  await step('progress before the upgrade', queues.more())
  await upgradeAndRollBack([queues])
  await step('end the queues', queues.end())
})
