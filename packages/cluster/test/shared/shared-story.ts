// One story of a shared log: applications run through some faults, and the log is checked. The parts are in the folder `simulation`.

import assert from 'node:assert/strict'
import type { TortureCounts, Trace } from '../../../core/test/simulation/run-seeds.js'
import { type Random, randomOf } from '../../../core/test/support/random.js'
import { oneOf } from '../world/events.js'
import type { Application } from './simulation/application.js'
import { FAULTS, type Fault, type FaultName } from './simulation/faults.js'
import type { Contents } from './simulation/ledger.js'
import { checkEntities, checkOrder, checkReads } from './simulation/rules/entities.js'
import { checkGroups } from './simulation/rules/groups.js'
import { checkTasks, readTasks } from './simulation/rules/queue.js'
import { checkRecords } from './simulation/rules/records.js'
import { checkRetention } from './simulation/rules/retention.js'
import { checkSurvivor } from './simulation/rules/survivors.js'
import { checkTransactions } from './simulation/rules/transactions.js'
import { Scene, SETTLE_MS_MAX, type Setup, type Variant } from './simulation/scene.js'
import { Supervisor } from './simulation/supervisor.js'
import { openTopics, readContents } from './simulation/topics.js'

export const FAULT_NAMES = Object.keys(FAULTS) as FaultName[]
const faultOf = (name: FaultName): Fault => FAULTS[name]
const COMMON = FAULT_NAMES.filter((name) => faultOf(name).needs === undefined)
const SPECIAL = FAULT_NAMES.filter((name) => faultOf(name).needs !== undefined)
/** One story for each fault that needs a setup, and one on a plain setup. */
export const SEEDS_PER_ROUND = SPECIAL.length + 1
const FINAL_RULES = [
  checkRecords,
  checkTransactions,
  checkGroups,
  checkEntities,
  checkOrder,
  checkReads,
  checkRetention,
]

export interface Script {
  setup: Setup
  faults: FaultName[]
}

/** Each round of seeds deals all faults among its stories, so the first round is enough to have each of them. */
function scriptOf(seed: number): Script {
  const at = seed % SEEDS_PER_ROUND
  const common = shuffled(randomOf(seed - at), COMMON).filter((_, index) => index % SEEDS_PER_ROUND === at)
  const special = SPECIAL.slice(at, at + 1)
  const setup = special.length === 0 ? 'plain' : faultOf(special[0]).needs!
  const random = randomOf(seed)
  // A story may also have one fault twice, or two kinds of loss.
  const possible = FAULT_NAMES.filter((name) => faultOf(name).needs === (random() < 0.5 ? setup : undefined))
  const further = seed < SEEDS_PER_ROUND || possible.length === 0 ? [] : [oneOf(random, possible)]
  return { setup, faults: shuffled(random, [...common, ...special, ...further]) }
}

/** The periods share no factor with `SEEDS_PER_ROUND`, so each fault meets each variant. */
const variantOf = (seed: number): Variant => ({ isMixed: seed % 3 === 1, areCountersSafe: seed % 2 === 1 })

const shuffled = <Item>(random: Random, items: Item[]): Item[] =>
  items
    .map((item) => ({ item, rank: random() }))
    .sort((one, other) => one.rank - other.rank)
    .map(({ item }) => item)

export async function tellSharedStory(
  seed: number,
  counts: TortureCounts,
  trace?: Trace,
  script = scriptOf(seed),
): Promise<void> {
  const scene = new Scene(randomOf(seed), script.setup, variantOf(seed), counts, trace)
  const { emitWarning } = process
  process.on('unhandledRejection', scene.fail).on('uncaughtException', scene.fail)
  process.emitWarning = (warning) => scene.say(`  warning: ${warning}`)
  try {
    await tell(scene, script.faults)
    counts.recoveries += scene.host.terms
    counts.actions += scene.ledger.sent.length
  } catch (error) {
    throw Object.assign(error as Error, {
      message: `[${script.setup}: ${script.faults.join('; ')}] ${(error as Error).message}`,
    })
  } finally {
    await scene.release()
    await new Promise(setImmediate)
    process.emitWarning = emitWarning
    process.off('unhandledRejection', scene.fail).off('uncaughtException', scene.fail)
  }
}

async function tell(scene: Scene, faults: FaultName[]): Promise<void> {
  const { host, random } = scene
  const supervisor = new Supervisor(scene)
  host.onEvent = (event, { pid }) => {
    if ('path' in event && event.type !== 'failed') return
    scene.say(`  process ${pid}: ${JSON.stringify(event)} ${'error' in event ? event.error : ''}`)
    if (event.type === 'log-diverged') scene.count(`(told of a loss by ${event.reason})`)
  }
  await supervisor.recover()
  for (const name of faults) {
    supervisor.hurry(300)
    await scene.pass(50 + 200 * random())
    await scene.until('there is an owner', () => supervisor.owner !== undefined)
    const owner = supervisor.owner!
    const others = supervisor.living.filter((application) => application !== owner)
    if (random() < 0.5) others.reverse()
    scene.say(`FAULT: ${name} (the owner is ${owner.sharer.pid})`)
    scene.count(name)
    await faultOf(name).inflict({ scene, supervisor, owner, others })
    await supervisor.recover()
  }
  await finish(scene, supervisor)
}

/** The surviving processes must finish the work. What they leave must outlast them. */
async function finish(scene: Scene, supervisor: Supervisor): Promise<void> {
  const { living } = supervisor
  for (const application of living) application.stop()
  await scene.until('every call has ended', () => living.every(({ isIdle }) => isIdle))
  let untilMs = scene.nowMs + SETTLE_MS_MAX
  let contents: Contents
  for (let waitMs = 1500; ; waitMs *= 2) {
    await scene.pass(waitMs)
    contents = await readAfresh(scene)
    try {
      for (const rule of FINAL_RULES) rule(contents, scene.ledger)
      const [jobs, dateMs] = await scene.settled(
        'a survivor has listed the jobs',
        living[0].run(({ walrus }) => Promise.all([readTasks(walrus), Date.now()])),
      )
      // A suspect waits ten times as long as it had run, which a long fault can make minutes.
      for (const { isSuspect, dueAt = 0 } of jobs)
        if (isSuspect && dueAt > dateMs) untilMs = Math.max(untilMs, scene.nowMs + dueAt - dateMs + SETTLE_MS_MAX)
      checkTasks(jobs, scene.ledger)
      const checks = living.map((application) => checkSurvivor(contents, application))
      await scene.settled('the survivors have read the log', Promise.all(checks))
      break
    } catch (error) {
      if (!(error instanceof assert.AssertionError) || scene.nowMs > untilMs) throw error
      scene.say(`not finished: ${error.message}`)
    }
  }
  await countWays(scene, living[0])
  for (const application of living) application.kill()
  assert.deepEqual((await readAfresh(scene)).records, contents.records, 'the recovered log has other records')
}

async function countWays(scene: Scene, survivor: Application): Promise<void> {
  const inbox = await scene.settled(
    'a survivor has opened the inbox',
    survivor.run(({ walrus }) => walrus.topic('counters.inbox')),
  )
  if (scene.hasRelayed && inbox.offsets().some(({ next }) => next > 0))
    scene.count(scene.isMixed ? '(relay and inbox, in mixed processes)' : '(relay and inbox, in the same processes)')
}

/** Reads the log in a new process. */
async function readAfresh(scene: Scene): Promise<Contents> {
  let contents!: Contents
  const read = scene.host.start(async (walrus, sharer) => {
    contents = await readContents(walrus, await openTopics(walrus, scene.setup === 'mirror'))
    scene.host.kill(sharer)
  })
  await scene.settled('a new process has read the log', read)
  return contents
}
