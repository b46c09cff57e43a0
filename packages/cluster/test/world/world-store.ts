import { answerCall } from '@walrus-log/core'
import type { NodeMachine, TierThread } from '#cluster/machine.js'
import { backupTieredNode } from '#cluster/node/tier/node-backup.js'
import type { ObjectStore } from '#store/object-store.js'
import { parseKey } from '#store/tier/names.js'
import { decodeHead, type RecordsHead } from '#store/tier/object-format.js'
import { type TierLimits, TierTasks } from '#store/tier/tier-tasks.js'
import { randomOf } from '../../../core/test/support/random.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { SimulatedBucket } from '../../../store/test/support/simulated-store.js'
import type { World, WorldNode } from './world.js'

export const STORE_URL = 's3://bucket/shop'
export const BACKUP = '/backup/default'
const TASK_MS_MAX = 20

/** A world's bucket. All nodes that are added afterwards use it. */
export class WorldStore {
  readonly bucket: SimulatedBucket
  /** The limits are small, so that a few batches fill an object, and a few objects need a multi-level index. */
  limits: TierLimits = { objectBytes: 1024, blockBytes: 512, fanout: 2 }
  sweepMs = 30_000
  readonly #world: World

  constructor(world: World) {
    this.bucket = new SimulatedBucket({ clock: world.clock, random: randomOf(Math.floor(world.random() * 2 ** 31)) })
    this.#world = world
    world.store = this
    world.flags.store = STORE_URL
  }

  /**
   * Starts copies of the cluster's disks in a separate world, with the same addresses and the same objects. The two worlds have separate
   * clocks and networks. With `areClones`, the folders are indistinguishable from the originals, as after a disk snapshot.
   */
  startCopy(disks: readonly SimulatedDisk[], areClones = false): { world: World; store: WorldStore } {
    const world = this.#world.successor()
    const store = Object.assign(new WorldStore(world), { limits: this.limits, sweepMs: this.sweepMs })
    Object.assign(store.bucket, { objects: this.bucket.objects })
    for (const [index, original] of disks.entries()) {
      const disk = original.clone()
      if (areClones) folderIds.set(disk, folderIdOf(this.#world.nodes[index].disk))
      world.add(false, { disk })
    }
    return { world, store }
  }

  threadOf({ id, disk }: WorldNode, machine: NodeMachine, url: string): TierThread {
    const store = this.bucket.open({ prefix: prefixOf(url), name: `node ${id}`, clock: machine })
    const tasks = this.#tasksOf(store, disk, machine)
    return {
      url,
      endpoint: undefined,
      firstSweepMs: this.sweepMs,
      sweepMs: this.sweepMs,
      run: (call) =>
        new Promise((resolve) => machine.after(machine.random() * TASK_MS_MAX, () => answerCall(tasks, call, resolve))),
      requests: () => this.bucket.counts,
      close: () => store.close(),
    }
  }

  #tasksOf(store: ObjectStore, fs: SimulatedDisk, { randomBytes }: NodeMachine): TierTasks {
    return new TierTasks({ store, fs, randomBytes, folderId: () => folderIdOf(fs), limits: this.limits })
  }

  /** Backs up a stopped node's folder into `BACKUP` on the same disk. */
  backUp({ id, disk }: Pick<WorldNode, 'id' | 'disk'>, partial = false, isStopped = () => false) {
    const { machine } = this.#world.program(undefined, disk)
    const openBucket = ({ url }: { url: string }) =>
      this.#tasksOf(this.bucket.open({ prefix: prefixOf(url), clock: machine }), disk, machine)
    const options = { machine, directory: `/data/node-${id}`, target: BACKUP, verify: true, partial, isStopped }
    return this.#world.settled('the backup is made', backupTieredNode({ ...options, openBucket }))
  }

  /** Lists all objects except the claims, in offset order. `next` is undefined for an index page. */
  objects() {
    const prefix = prefixOf(STORE_URL)
    return this.bucket.keys(`${prefix}topics/`).map((key) => {
      const object = parseKey(key.slice(prefix.length))!
      const bytes = Buffer.from(this.bucket.objects.get(key)!)
      const end = object.level > 0 ? bytes.length : bytes.indexOf('}', bytes.indexOf('"producersBytes"')) + 1
      const head = decodeHead<RecordsHead>(key.slice(prefix.length), bytes.subarray(0, end))
      return { ...object, key, head, next: object.level > 0 ? undefined : head.blocks.at(-1)!.next }
    })
  }
}

const folderIds = new WeakMap<SimulatedDisk, string>()
let folders = 0

function folderIdOf(disk: SimulatedDisk): string {
  // The id has a fixed length, so that a story does not depend on how many stories ran before it.
  if (!folderIds.has(disk)) folderIds.set(disk, String(++folders).padStart(9, '0'))
  return folderIds.get(disk)!
}

const prefixOf = (url: string): string => `${url.split('/').slice(3).join('/')}/`
