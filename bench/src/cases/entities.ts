import { fork } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { callsPerSecond, IN_FLIGHT, keyOf, openCustomers, PATIENT, TOPIC } from '../entities/customers.js'
import { makeHistory } from '../entities/history.js'
import type { Restart, RestartRequest } from '../entities/restart.process.js'
import { atLeast, atMost, type Figure, figureOf } from '../figure.js'
import { withFreshLog } from '../fresh-log.js'
import { type Member, runRounds } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import type { Case } from './case.js'

/** Commands per round. Half as many are sent first as warm-up, because each round's new thread needs about 200,000 to warm up its JIT. */
const COMMANDS = 600_000
const AWAKE = 10_000
const WAKE_UPS = 50_000
/** More keys than `awakeMax`. Each ask goes to the key that has slept longest, so every ask wakes an entity. */
const SLEEPING = 25_000
const AWAKE_MAX = 5_000

async function runCommands(settings: Settings): Promise<Figure[]> {
  const keysOf = (count: number): string[] => Array.from({ length: count }, (_, number) => keyOf(number))
  const commands = scaled(settings, COMMANDS, 2 * IN_FLIGHT)
  const wakeUps = scaled(settings, WAKE_UPS, 2 * IN_FLIGHT)
  const [awake, sleeping] = [keysOf(Math.min(AWAKE, commands)), keysOf(Math.min(SLEEPING, 2 * wakeUps))]
  const awakeMax = (sleeping.length * AWAKE_MAX) / SLEEPING
  /** The first calls warm up the JIT, and write each key's first event. */
  const measure = async (keys: string[], count: number, first: Call, call = first): Promise<number> => {
    await callsPerSecond(Math.max(keys.length, Math.ceil(count / 2)), (index) => first(keys[index % keys.length]))
    return callsPerSecond(count, (index) => call(keys[index % keys.length]))
  }
  const member = (name: string, run: Parameters<typeof withFreshLog<number>>[3]): Member => ({
    name,
    warmBytes: 0,
    run: (directory) => withFreshLog(settings, directory, { durability: 'disk' }, run),
  })
  const ofEntities = (name: string, keys: string[], count: number, most: number, method: 'pay' | 'balance'): Member =>
    member(name, async (walrus) => {
      const customers = await openCustomers(walrus, { partitions: 1, awakeMax: Math.ceil(most) })
      let paid = 0
      const pay: Call = (key) => {
        paid++
        return customers.get(key).ask.with(PATIENT).pay(1)
      }
      const rate = await measure(
        keys,
        count,
        pay,
        method === 'pay' ? pay : (key) => customers.get(key).ask.with(PATIENT).balance(),
      )
      await settings.profiler?.stop()
      let cents = 0
      await callsPerSecond(keys.length, (index) =>
        customers
          .get(keys[index])
          .ask.with(PATIENT)
          .balance()
          .then((own) => (cents += own)),
      )
      if (cents !== paid) throw new Error(`${name}: the customers have ${cents} cents, but ${paid} were paid`)
      return rate
    })
  const samples = await runRounds(settings, 'entities', [
    ofEntities('commands', awake, commands, AWAKE, 'pay'),
    member('appends', async (walrus) => {
      const producer = (await walrus.topic(TOPIC, { codec: 'msgpack' })).producer()
      return measure(awake, commands, (key) => producer.append({ cents: 1 }, { key }))
    }),
    ofEntities('wake-ups', sleeping, wakeUps, awakeMax, 'balance'),
    ofEntities('wake-ups-with-event', sleeping, wakeUps, awakeMax, 'pay'),
  ])
  const plain = { unit: '/s', against: 'durable appends of the same key and value', baselines: samples['appends'] }
  return [
    figureOf({
      ...plain,
      name: 'entities/commands',
      values: samples['commands'],
      target: atLeast(0.35),
      note: `one event each, to ${awake.length} awake entities of one partition; ${IN_FLIGHT} under way from the main thread`,
    }),
    figureOf({
      ...plain,
      name: 'entities/wake-ups',
      values: samples['wake-ups'],
      target: atLeast(0.1),
      note: "each question reads its entity's state, and has another entity fall asleep",
    }),
    figureOf({
      ...plain,
      name: 'entities/wake-ups-with-event',
      values: samples['wake-ups-with-event'],
      note: 'the same with a command, so that each entity also writes its state',
    }),
  ]
}

type Call = (key: string) => Promise<unknown>

export const entities: Case = {
  name: 'entities',
  about: 'commands to awake entities, and wake-ups: against plain durable appends',
  run: runCommands,
}

const KEYS = 1_000_000
/** `--scale 50` raises this to 100 million. */
const EVENTS = 2_000_000
const PAYMENTS = 60_000
/** Events accumulate from round to round. This many rounds are enough for the checkpoint to advance. */
const ROUNDS_MAX = 5
const PROCESS = fileURLToPath(new URL('../entities/restart.process.js', import.meta.url))

/** Opens the log in a child process, then kills the process. */
async function restart(request: RestartRequest): Promise<Restart> {
  const child = fork(PROCESS, [JSON.stringify(request)], { execArgv: ['--expose-gc'] })
  const exited = once(child, 'exit')
  try {
    const failed = exited.then(([code]) => Promise.reject(new Error(`the entities process exited with code ${code}`)))
    return (await Promise.race([once(child, 'message'), failed]))[0]
  } finally {
    child.kill('SIGKILL')
    await exited
  }
}

async function runRestart(settings: Settings): Promise<Figure[]> {
  const keys = Math.min(scaled(settings, KEYS, 100), KEYS)
  const each = Math.max(Math.round(scaled(settings, EVENTS) / keys), 1)
  const payments = Math.min(scaled(settings, PAYMENTS), PAYMENTS)
  const [full, empty] = ['full', 'empty'].map((name) => join(settings.directory, `entities-${name}`))
  await makeHistory(full, keys, each)
  await makeHistory(empty, 1, 1)
  const count = Math.min(settings.rounds, ROUNDS_MAX)
  /** Measures how long reopening takes after a process has made payments. With `closes`, that process closes the log before it is killed. */
  const rounds = async (closes: boolean): Promise<Restart[][]> => {
    const results: Restart[][] = []
    const request = { directory: full, keys, payments, closes }
    await restart(request)
    for (let round = 0; round < count; round++) {
      const { result } = await settings.patience.quietly(async () => [
        await restart(request),
        await restart({ directory: empty, keys: 1, payments: 0, closes }),
      ])
      if (result[0].cents < each) throw new Error(`a customer has ${result[0].cents} cents, but paid at least ${each}`)
      settings.progress(
        `entities-restart: ${result[0].seconds.toFixed(2)} s, ${(result[0].residentBytes / 1e6).toFixed(0)} MB`,
      )
      results.push(result)
    }
    return results
  }
  const closed = await rounds(true)
  const killed = await rounds(false)
  await Promise.all([full, empty].map((directory) => rm(directory, { recursive: true })))
  const size = `${keys.toLocaleString('en-US')} keys, ${(keys * each).toLocaleString('en-US')} events`
  const timeOf = (name: string, results: Restart[][], after: string): Figure =>
    figureOf({
      name,
      unit: 's',
      against: 'the same with one key',
      values: results.map(([{ seconds }]) => seconds),
      baselines: results.map(([, { seconds }]) => seconds),
      on: 'value',
      target: atMost(3),
      note: `${size}, after ${after}: from Walrus.open until all four partitions have answered; files in the page cache`,
    })
  const memoryOf = (name: string, results: Restart[][], after: string): Figure =>
    figureOf({
      name,
      unit: 'bytes/key',
      against: null,
      values: results.map(([many, one]) => (many.residentBytes - one.residentBytes) / keys),
      target: atMost(100),
      note: `of a sleeping key, after ${after}: how much more the process has than with one key`,
    })
  return [
    timeOf('entities-restart/closed', closed, 'close()'),
    timeOf('entities-restart/killed', killed, 'kill -9'),
    figureOf({
      name: 'entities-restart/cpu',
      unit: 's',
      against: 'the same with one key',
      values: killed.map(([{ cpuSeconds }]) => cpuSeconds),
      baselines: killed.map(([, { cpuSeconds }]) => cpuSeconds),
      note: 'processor time of all threads for that restart',
    }),
    memoryOf('entities-restart/memory', closed, 'close()'),
    memoryOf('entities-restart/memory-killed', killed, 'kill -9'),
  ]
}

export const entitiesRestart: Case = {
  name: 'entities-restart',
  about:
    'a million sleeping entities: their memory, and the time until they answer again after close() and after kill -9',
  run: runRestart,
}

async function runReminders(settings: Settings): Promise<Figure[]> {
  const keys = Math.min(scaled(settings, KEYS, 100), KEYS)
  const payments = Math.min(scaled(settings, PAYMENTS), PAYMENTS)
  const logs = [true, false].map((reminds) => ({ reminds, directory: join(settings.directory, `reminds-${reminds}`) }))
  for (const { directory, reminds } of logs) await makeHistory(directory, keys, 1, reminds)
  const figures: Figure[] = []
  for (const closes of [true, false]) {
    const both = async (): Promise<Restart[]> => [
      await restart({ ...logs[0], keys, payments, closes }),
      await restart({ ...logs[1], keys, payments, closes }),
    ]
    await both()
    const results: Restart[][] = []
    while (results.length < Math.min(settings.rounds, ROUNDS_MAX))
      results.push((await settings.patience.quietly(both)).result)
    const added = (name: string, unit: 's' | 'MB', of: (restart: Restart) => number, most?: number): Figure =>
      figureOf({
        name: `reminders-restart/${name}${closes ? '' : '-killed'}`,
        unit,
        against: null,
        values: results.map(([withReminders, without]) => of(withReminders) - of(without)),
        ...(most !== undefined && { target: atMost(most) }),
        note: `added by one reminder for each of ${keys.toLocaleString('en-US')} keys, after ${closes ? 'close()' : 'kill -9'}`,
      })
    figures.push(
      added('time', 's', ({ seconds }) => seconds, 1),
      added('cpu', 's', ({ cpuSeconds }) => cpuSeconds),
      added('memory', 'MB', ({ residentBytes }) => residentBytes / 1e6, 100),
    )
  }
  await Promise.all(logs.map(({ directory }) => rm(directory, { recursive: true })))
  return figures
}

export const remindersRestart: Case = {
  name: 'reminders-restart',
  about: 'what a million pending reminders add to the memory and the restart of their entities',
  run: runReminders,
}
