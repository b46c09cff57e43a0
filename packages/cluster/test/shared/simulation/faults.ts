// The faults of a story. Each one excuses the errors that the manual names for it, and no others.

import assert from 'node:assert/strict'
import path from 'node:path'
import type { WalrusEvent } from '@walrus-log/actors'
import { readWholeFile } from '@walrus-log/core'
import { SESSION_TIMEOUT_MS } from '#cluster/groups/session-timeout.js'
import { below } from '../../../../core/test/support/random.js'
import { randomFaults } from '../../../../store/test/support/simulated-store.js'
import { oneOf } from '../../world/events.js'
import { DIRECTORY, TIMEOUT_MS } from '../one-host.js'
import type { Ailment } from './ailments.js'
import type { Application } from './application.js'
import type { Place, Sent } from './ledger.js'
import { LEASE_MS, type Scene, type Setup } from './scene.js'
import type { Supervisor } from './supervisor.js'

const TIMEOUTS = ['UNKNOWN_OUTCOME', 'NO_QUORUM', 'ASK_TIMEOUT']
const DISK_ERRORS = [...TIMEOUTS, 'DISK_FULL', 'SEGMENT_POISONED', 'OUT_OF_SEQUENCE']
const STORE_ERRORS = ['STORE_UNAVAILABLE', 'UNKNOWN_OUTCOME']
const LOSS_ERRORS = ['LOG_DIVERGED', 'CONSUMER_FENCED']
const AILMENT_ERRORS = [...TIMEOUTS, 'RESOURCE_EXHAUSTED', 'SEGMENT_POISONED', 'OUT_OF_SEQUENCE', 'EMFILE', 'EACCES']
/** A member's last heartbeat may be a second old when it freezes. */
const SILENT_MS_MAX = SESSION_TIMEOUT_MS - 1500
/** How long the healthy processes may fail because of an unwell owner. */
const MAKE_WAY_MS = 25_000
/** Enough for a takeover, and half of the silence after which a worker is taken for dead. */
const JOBS_RETURN_MS = 3000

export interface Target {
  scene: Scene
  supervisor: Supervisor
  owner: Application
  /** In random order. */
  others: Application[]
}

export interface Fault {
  needs?: Setup
  inflict(target: Target): unknown
}

export const FAULTS = {
  'kill the owner': { inflict: (target) => killWorker(target, target.owner) },
  'kill another': { inflict: (target) => killWorker(target, target.others[0]) },
  'close the owner': { inflict: ({ owner }) => owner.close() },
  'kill its successor while it opens the files': {
    async inflict({ scene, supervisor, owner }) {
      owner.kill()
      await scene.until('there is a successor', () => supervisor.owner !== undefined)
      let eventsLeft = below(scene.random, 100)
      await scene.pass(1000, () => !scene.host.isOpening || eventsLeft-- === 0)
      supervisor.owner?.kill()
    },
  },
  'kill its successor too': {
    inflict: async (target) => (await successorInRecovery(target))?.kill(),
  },
  'freeze its successor': {
    async inflict(target) {
      const successor = await successorInRecovery(target)
      if (successor !== undefined) await freeze(target, [successor], pauseMs(target))
    },
  },
  "end the owner's thread": {
    inflict({ scene, owner }) {
      scene.excuses.add(['UNKNOWN_OUTCOME'])
      scene.excuses.add(['CONSUMER_FENCED'], owner.sharer)
      owner.sharer.log.killForwarder()
    },
  },
  'freeze another, and kill the owner': {
    async inflict(target) {
      const { scene, owner, others } = target
      const ms = 7000 * scene.random()
      if (ms > SILENT_MS_MAX) scene.excuses.add(['CONSUMER_FENCED'], others[0].sharer)
      owner.kill()
      await freeze(target, [others[0]], ms)
    },
  },
  'block a main thread, and kill the owner': {
    async inflict(target) {
      const { scene, owner, others } = target
      // Its entities answer nobody meanwhile.
      scene.excuses.add(['ASK_TIMEOUT'])
      const thaw = scene.host.suspend([others[0].sharer.main])
      await scene.pass(100 * scene.random())
      owner.kill()
      await scene.pass(pauseMs(target))
      thaw()
    },
  },
  'cut the direct connections': {
    async inflict({ scene, supervisor }) {
      supervisor.hurry(1000)
      for (let cuts = 0; cuts < 8; cuts++) {
        const { sharer } = oneOf(scene.random, supervisor.living)
        await scene.pass(150, () => sharer.direct !== undefined && sharer.direct.queuedBytes > 0)
        await scene.pass(scene.random())
        sharer.main.post(() => sharer.direct?.close())
      }
    },
  },
  'pause the owner': { inflict: (target) => freeze(target, [target.owner], pauseMs(target)) },
  'pause the owner, and kill it': {
    async inflict(target) {
      await freeze(target, [target.owner], pauseMs(target))
      target.owner.kill()
    },
  },
  'pause the whole host': { inflict: (target) => freeze(target, target.supervisor.living, pauseMs(target)) },
  'fill the disk, and kill the owner': {
    async inflict({ scene, owner }) {
      const { host, random } = scene
      scene.excuses.add(DISK_ERRORS)
      host.disk.rates.set('disk full', 0.3)
      await scene.pass(60 * random())
      owner.kill()
      await scene.pass(60 * random())
      host.disk.rates.delete('disk full')
    },
  },
  'let an unwell process take over': {
    async inflict(target) {
      const { scene, owner, others } = target
      const [unwell, ...healthy] = others
      const heal = afflict(target, unwell, oneOf(scene.random, ['EACCES', 'EACCES', 'EMFILE'] as const))
      owner.kill()
      await freeze(target, healthy, 200)
      await requireProgress(target, healthy)
      heal()
    },
  },
  'use up the descriptors of the owner': { inflict: (target) => afflictOwner(target, 'EMFILE') },
  'take the rights of the owner': { inflict: (target) => afflictOwner(target, 'EACCES') },
  'damage a segment, and kill the owner': { needs: 'truncate', inflict: truncate },
  'cut off the bucket, and end the owner': {
    needs: 'mirror',
    async inflict(target) {
      const { scene, owner, others } = target
      const reconnect = cutOff(scene)
      await scene.pass(1000 * scene.random())
      // Asks that wait for the bucket would delay the close until the lease has expired.
      if (scene.random() < 0.3 && !scene.areCountersSafe) {
        owner.close()
        await scene.until('the owner has closed the log', () => owner.isOver)
      } else owner.kill()
      await requireProgress(target, others, TIMEOUT_MS)
      reconnect()
      // The bucket returns by fits and starts.
      const { bucket } = scene.host.stores
      bucket.faults = {
        ...randomFaults(scene.random),
        silent: 0,
        lateMsMax: 2000,
        delayMsMax: bucket.faults.delayMsMax,
      }
      await scene.pass(2000 * scene.random())
      if (scene.random() < 0.3) target.supervisor.owner?.kill()
      await scene.pass(1000 * scene.random())
      bucket.heal()
    },
  },
  'close the owner while the others are slow': {
    needs: 'mirror',
    async inflict(target) {
      const { scene, owner, others } = target
      owner.close()
      await scene.until('the owner closes the files', () => scene.host.isClosing || owner.isOver)
      await freeze(target, others, SILENT_MS_MAX * (0.5 + scene.random() / 2))
    },
  },
  'close all processes': {
    needs: 'mirror',
    async inflict(target) {
      const { scene, supervisor } = target
      for (const application of supervisor.living) application.close()
      await scene.until('one process is left', () => supervisor.living.length <= 1)
      await standbyHasTheLog(target, LEASE_MS / 2)
    },
  },
  'let the standby have the log while the survivors are frozen': {
    needs: 'mirror',
    inflict: (target) =>
      loseToStandby(target, async (reconnect) => {
        const { scene, owner, others } = target
        const thaw = scene.host.suspend(threadsOf(others))
        owner.kill()
        await standbyHasTheLog(target)
        reconnect()
        thaw()
      }),
  },
  'let the standby fence the owner': {
    needs: 'mirror',
    inflict: (target) =>
      loseToStandby(target, async (reconnect) => {
        await standbyHasTheLog(target)
        for (const application of target.supervisor.living) application.wake(['read'])
        await target.scene.pass(300)
        reconnect()
      }),
  },
} satisfies Record<string, Fault>

export type FaultName = keyof typeof FAULTS

const threadsOf = (applications: Application[]) => applications.flatMap(({ sharer }) => [sharer.main, sharer.forwarder])

/** Mostly longer than the session timeout of a group, and sometimes longer than the timeout of a call. */
const pauseMs = ({ scene }: Target): number =>
  scene.random() < 0.2 ? SESSION_TIMEOUT_MS * scene.random() : SESSION_TIMEOUT_MS + 500 + 6000 * scene.random()

/** Resolves when the processes are about to run again. */
async function freeze({ scene }: Target, applications: Application[], ms: number): Promise<void> {
  scene.say(`  ${applications.map(({ sharer }) => sharer.pid).join(', ')} frozen for ${Math.round(ms)} ms`)
  // A call that waits for the frozen process also waits for the takeover that follows.
  if (ms > TIMEOUT_MS - 2000) scene.excuses.add(TIMEOUTS)
  const thaw = scene.host.suspend(threadsOf(applications))
  await scene.pass(ms)
  thaw()
}

/** Rule: the jobs of a dead process return without a wait for its heartbeats. */
async function killWorker({ scene, others }: Target, victim: Application): Promise<void> {
  const { taskRuns } = scene
  await scene.pass(200, () => taskRuns.runningIn(victim.sharer).length > 0)
  const runs = taskRuns.runningIn(victim.sharer)
  const killedMs = scene.nowMs
  victim.kill()
  for (const run of runs) {
    const look = () => others.at(-1)!.run(({ tasks }) => tasks.get(run.id))
    for (; taskRuns.isLast(run); await scene.pass(100)) {
      if ((await scene.settled('a survivor has found the job', look()))?.state !== 'running') break
      assert(scene.nowMs < killedMs + JOBS_RETURN_MS, `job ${run.id} stays with the dead process ${victim.sharer.pid}`)
    }
    scene.count("(a dead process's job returned)")
  }
}

/** Kills the owner, and resolves to its successor, which may not have opened the files yet. */
async function successorInRecovery({ scene, supervisor, owner }: Target): Promise<Application | undefined> {
  owner.kill()
  await scene.pass(1000, () => supervisor.owner !== undefined)
  await scene.pass(400 * scene.random() ** 3)

  return supervisor.owner
}

/** Rule: the healthy processes can append again while the fault lasts. Appends to `recent` need new files. */
async function requireProgress({ scene }: Target, healthy: Application[], limitMs = MAKE_WAY_MS): Promise<void> {
  const untilMs = scene.nowMs + limitMs
  for (let steps = 0; steps < 4;) {
    const startMs = scene.nowMs
    assert(startMs < untilMs, 'the healthy processes cannot append while the fault lasts')
    for (const application of healthy) application.wake(['recent'])
    const haveAppended = () => healthy.every(({ progressMs }) => progressMs.get('recent')! >= startMs)
    steps = (await scene.pass(1000, haveAppended)) ? steps + 1 : 0
  }
}

/** Returns a function that heals or kills the process. */
function afflict({ scene }: Target, { sharer }: Application, ailment: Ailment): () => void {
  scene.say(`  process ${sharer.pid} gets ${ailment}`)
  scene.excuses.add([...AILMENT_ERRORS, 'CONSUMER_FENCED'], sharer)
  // Entities and partitions may be in the unwell process.
  scene.excuses.add(['ASK_TIMEOUT'])
  sharer.ailment = ailment
  return () => {
    if (scene.random() < 0.3) scene.host.kill(sharer)
    sharer.ailment = undefined
  }
}

async function afflictOwner(target: Target, ailment: Ailment): Promise<void> {
  const heal = afflict(target, target.owner, ailment)
  target.scene.excuses.add(AILMENT_ERRORS)
  await requireProgress(target, target.others)
  if (target.supervisor.owner !== target.owner) target.scene.count('(an unwell owner made way)')
  heal()
}

/** Changes a byte of an acknowledged record in an open segment, so that the next owner truncates the partition there. */
async function truncate({ scene, owner, others }: Target): Promise<void> {
  const { host, ledger, random, excuses } = scene
  const topic = oneOf(random, ['events', 'events', 'events', 'named', 'jobs'] as const)
  const partition = topic === 'named' ? 0 : below(random, 2)
  const folder = path.join(DIRECTORY, topic, String(partition))
  const segments = host.disk.list(folder).filter((name) => name.endsWith('.log'))
  const file = path.join(folder, segments.sort().at(-1)!)
  const read = (): Buffer => Buffer.from(readWholeFile(host.disk, file))
  const bytes = read()
  const acknowledged = ledger
    .sentTo(topic)
    .filter(({ outcome, value }) => outcome === 'acknowledged' && bytes.includes(value))
  owner.kill()
  // The write-ahead log would restore one of the last records.
  const victim = acknowledged[below(random, acknowledged.length / 2)]
  if (victim === undefined) return
  // Sometimes a survivor sleeps until new records have passed its old end.
  if (random() < 0.3) host.freeze(threadsOf([others[0]]), SILENT_MS_MAX * random())
  // A scheduled record has no known offset.
  const offset = (victim.result as Place | undefined)?.offset ?? 0
  const damaged = `X${victim.value.slice(1)}`
  scene.say(`  ${topic} is damaged at ${victim.value}, in partition ${partition}`)
  host.disk.open(file, 'write').write(Buffer.from(damaged), 0, 1, bytes.indexOf(victim.value))
  const endDamage = excuses.add(['SEGMENT_CORRUPT'])
  excuses.add(LOSS_ERRORS)
  await scene.until('the damage is gone', () => !read().includes(damaged))
  const repairedMs = scene.nowMs
  const isCut = (place: Place | undefined): boolean =>
    place === undefined || (place.partition === partition && place.offset >= offset)
  ledger.losses.push({
    cause: 'damage',
    covers: (sent) => sent.topic === topic && sent.sentMs < repairedMs && isCut(sent.result as Place | undefined),
  })
  // A read of the damaged byte takes this long to fail.
  await scene.pass(5)
  endDamage()
}

/** Fails the host's requests to the bucket, until the returned function is called. */
function cutOff({ host, excuses, areCountersSafe }: Scene): () => void {
  const { bucket } = host.stores
  excuses.add(STORE_ERRORS)
  if (areCountersSafe) excuses.add(['ASK_TIMEOUT'])
  bucket.intercept = ({ client }) => (client === 'host' ? 'failed' : undefined)
  return () => {
    bucket.intercept = undefined
  }
}

/** Waits until the standby has taken over the log, appended to it, and closed it. */
async function standbyHasTheLog({ scene, supervisor }: Target, limitMs = 2 * LEASE_MS): Promise<void> {
  const standby = supervisor.standby!
  supervisor.standby = undefined
  standby.isExpected = true
  await scene.until('the standby takes over', () => standby.openedMs !== undefined, limitMs)
  await scene.settled('the standby closes the log', standby.appendAndClose(oneOf(scene.random, [0, 1, 3, 100])))
}

/** Lets the host acknowledge records that never reach the bucket. `takeOver` ends when the host can get the log back. */
async function loseToStandby(target: Target, takeOver: (reconnect: () => void) => Promise<void>): Promise<void> {
  const { scene, supervisor } = target
  const { ledger, excuses } = scene
  const { standby } = supervisor
  const reconnect = cutOff(scene)
  supervisor.hurry(400)
  await scene.pass(600)
  excuses.add([...TIMEOUTS, ...LOSS_ERRORS, 'STORE_FENCED'])
  await takeOver(reconnect)
  // The host acknowledges records until it finds out.
  const known = supervisor.living.map(({ sharer: { events } }) => ({ events, count: events.length }))
  const isTold = ({ type }: WalrusEvent): boolean => type === 'store-fenced' || type === 'store-takeover'
  await scene.until(
    'the host finds out',
    () => known.some(({ events, count }) => events.slice(count).some(isTold)),
    TIMEOUT_MS * 2,
  )
  const returnedMs = scene.nowMs
  // What `stored` has confirmed must survive, even if it resolved only after the takeover.
  const isStored = ({ settledMs }: Sent) => ledger.storedMs.some((ms) => settledMs < ms && ms < standby!.openedMs!)
  const safe = scene.areCountersSafe ? ['safe', 'counters', 'reads'] : ['safe']
  ledger.losses.push({
    cause: 'takeover',
    covers: (sent) => !safe.includes(sent.topic) && sent.sentMs <= returnedMs && !isStored(sent),
  })
}
