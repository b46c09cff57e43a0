// Decides whether this node may write to the bucket. Copies of a cluster's directories share its id and its store, but only one copy may
// write. See packages/store/src/tier/README.md for the design.

import { backoffMs, systemErrorCode, WalrusError } from '@walrus-log/core'
import type { ObjectName } from '@walrus-log/store/internal/tier/names.js'
import type { TieredPartition } from '@walrus-log/store/internal/tier/types.js'
import type { StoreActivity } from './store-binding.js'
import { isForeign, STORE_LABEL, type TierParts } from './tier-parts.js'

const OWNER_KEY = 'settings/store-owner'
/** The interval between claims. A snapshot of running nodes is detected once it is this old. */
const RENEW_MS = 30_000
const RETRY_MS_MIN = 500
const RETRY_MS_MAX = 10_000
/** How long a node that runs in a new folder waits for another node to claim the store on its behalf, before it reports the problem. */
const GRACE_MS = 5000
/** How many claims are kept. With more than one, a listing that runs during a renewal still finds a claim. */
const CLAIMS_KEPT = 2
/** Ownership is checked again after this many deletions. */
const DELETES_PER_CHECK = 128

/** One start of a node. */
interface Incarnation {
  generation: number
  folder: string
}

type Incarnations = Record<number, Incarnation>

/** The register. Its property names are part of the metadata's format. */
interface OwnerEntry {
  /** The number of the cluster's last claim in the bucket, or 0 before the first. */
  number: number
  /** The nodes that had started before that claim. Only they may write. */
  nodes: Incarnations
  /** Nodes that have started since. */
  waiting: Incarnations
  /** The claim in progress, which may already be in the bucket. */
  next?: { token: string; nodes: Incarnations }
  wasTakenOver?: boolean
}

const UNCLAIMED: OwnerEntry = { number: 0, nodes: {}, waiting: {} }

const REASONS = {
  copied: 'its nodes run on copied or moved directories',
  superseded: 'another copy of this cluster has used the store since',
}

/**
 * Invariants: a node writes only after a claim that began after the node started. Only a node that runs in its recorded folder makes a
 * claim. Each upload and each deletion follows a listing in which this cluster's claim was the highest.
 */
export class TierOwnership {
  readonly #parts: TierParts
  readonly #onGranted: () => void
  #folder: string | undefined
  /** The entry's number when a rival's claim was last found in the bucket. */
  #supersededAt: number | undefined
  #seenNumber = 0
  #renewAtMs = 0
  #retryAtMs = 0
  #failures = 0
  #waitingSinceMs: number | undefined
  #couldWrite = false
  #isBusy = false
  #isClosed = false

  /** `onGranted` is called when this node gains write access. */
  constructor(parts: TierParts, onGranted: () => void) {
    this.#parts = parts
    this.#onGranted = onGranted
  }

  get #entry(): OwnerEntry {
    return (this.#parts.metadata.registers.get(OWNER_KEY)?.value as OwnerEntry | undefined) ?? UNCLAIMED
  }

  get #self(): Incarnations {
    return { [this.#parts.node]: { generation: this.#parts.binding.generation, folder: this.#folder! } }
  }

  #isAmong(nodes: Incarnations | undefined): boolean {
    const { node, binding } = this.#parts
    return nodes?.[node]?.generation === binding.generation && nodes[node].folder === this.#folder
  }

  /** Based on the metadata and the last check, without a request to the store. */
  get mayWrite(): boolean {
    const { number, nodes } = this.#entry
    return this.#isAmong(nodes) && this.#supersededAt !== number
  }

  get wasTakenOver(): boolean {
    return this.#entry.wasTakenOver === true
  }

  /** Rejects with `STORE_FENCED` unless this cluster owned the store at some moment during the call. */
  async require(activity: StoreActivity): Promise<void> {
    if (this.mayWrite && (await this.#check(activity)) !== undefined) return
    throw new WalrusError('STORE_FENCED', "this cluster does not own its store; see 'walrus cluster takeover'")
  }

  /** Deletes the listed objects that are garbage. Ownership is checked after the listing, so a later owner's objects are never deleted. */
  async collect(stored: TieredPartition, objects: readonly ObjectName[]): Promise<void> {
    const { binding } = this.#parts
    const garbage = await binding.use('deletions', (tasks) => tasks.garbage(stored, objects))
    while (garbage.length > 0) {
      await this.require('deletions')
      await binding.use('deletions', (tasks) => tasks.remove(garbage.splice(0, DELETES_PER_CHECK)))
    }
  }

  /** Resolves to the claims in the bucket, or to undefined if the highest is not this cluster's. */
  async #check(activity: StoreActivity): Promise<number[] | undefined> {
    const { binding, metadata } = this.#parts
    const before = this.#entry.number
    const claims = await binding.use(activity, (tasks) => tasks.owners())
    const highest = claims.at(-1) ?? 0
    if (highest > this.#entry.number) await metadata.refresh()
    const { number, next } = this.#entry
    if (highest >= before && highest <= number) return claims
    const isNext = next !== undefined && highest === number + 1
    if (isNext && (await binding.use(activity, (tasks) => tasks.isOwner(highest, next.token)))) return claims
    // Refresh before giving up, because this cluster may have made a newer claim and deleted the one that this node knows.
    await metadata.refresh()
    if (this.#entry.number !== number) return this.#check(activity)
    this.#superseded()
    return undefined
  }

  #superseded(): void {
    this.#supersededAt = this.#entry.number
    this.#retryAtMs = this.#parts.machine.nowMs() + RENEW_MS
    this.#report('superseded')
  }

  #report(reason: keyof typeof REASONS): void {
    const { binding, onFailed } = this.#parts
    const message = `this cluster neither uploads to nor deletes from ${binding.thread.url}, because ${REASONS[reason]}. That is right for a trial of a backup; if this cluster is to continue, run 'walrus cluster takeover', which fences all other copies`
    onFailed(STORE_LABEL, message)
  }

  beat(): void {
    const { machine } = this.#parts
    const nowMs = machine.nowMs()
    if (this.#entry.number !== this.#seenNumber) {
      this.#seenNumber = this.#entry.number
      // The first node whose timer expires renews the claim for all.
      this.#renewAtMs = nowMs + RENEW_MS * (1 - machine.random() / 4)
      this.#retryAtMs = 0
    }
    this.#noteGrant()
    if (!this.#isBusy && nowMs >= this.#retryAtMs) void this.#run()
  }

  #noteGrant(): void {
    const couldWrite = this.#couldWrite
    this.#couldWrite = this.mayWrite
    if (this.#couldWrite && !couldWrite && !this.#isClosed) this.#onGranted()
  }

  async #run(): Promise<void> {
    const { machine, onFailed } = this.#parts
    this.#isBusy = true
    try {
      await this.#step()
      this.#failures = 0
      this.#noteGrant()
    } catch (error) {
      this.#retryAtMs = machine.nowMs() + backoffMs(this.#failures++, RETRY_MS_MIN, RETRY_MS_MAX)
      if (!/^(STORE_UNAVAILABLE|CLOSED)$/.test(systemErrorCode(error))) onFailed(STORE_LABEL, (error as Error).message)
    } finally {
      this.#isBusy = false
    }
  }

  async #step(): Promise<void> {
    const { machine, node } = this.#parts
    await this.#identify()
    const { number, nodes, waiting, next } = this.#entry
    // Before the first claim, assume that this node is the original, because a copy cannot be distinguished from it.
    const known = number === 0 ? (next?.nodes ?? this.#self) : nodes
    const isOriginal = known[node]?.folder === this.#folder
    if (!isOriginal) return this.#wait()
    this.#waitingSinceMs = undefined
    const isWanted = !this.mayWrite || next !== undefined || Object.keys(waiting).length > 0
    if (isWanted || machine.nowMs() >= this.#renewAtMs) await this.#renew()
  }

  async #identify(): Promise<void> {
    this.#folder ??= await this.#parts.binding.tasks.folderId(this.#parts.directory)
  }

  /** Waits for another node's next claim to admit this new or moved node. If the whole cluster was copied, no node can make that claim. */
  async #wait(): Promise<void> {
    const { machine, node, isAlive, onFailed } = this.#parts
    const { nodes, waiting, next } = this.#entry
    this.#waitingSinceMs ??= machine.nowMs()
    if (!this.#isAmong(waiting) && !this.#isAmong(next?.nodes))
      return void (await this.#change({ waiting: this.#ofMembers({ ...waiting, ...this.#self }) }))
    const claimants = Object.keys({ ...nodes, ...next?.nodes })
      .map(Number)
      .filter((id) => waiting[id] === undefined && id !== node)
    const graceMs = claimants.some((id) => isAlive(id)) ? 2 * RENEW_MS : GRACE_MS
    if (machine.nowMs() < this.#waitingSinceMs + graceMs) return
    if (claimants.length === 0) return this.#report('copied')
    const message = `this node is new or has moved, and uploads once one of the nodes ${claimants.join(', ')} has claimed the store for it; start or upgrade them, and let them reach the store. If they are lost, or this cluster is a restored backup, run 'walrus cluster takeover'`
    onFailed(STORE_LABEL, message)
  }

  /** The token is written to the metadata before the bucket, so that any node can finish the claim after a crash. */
  async #renew(): Promise<void> {
    const { machine, binding } = this.#parts
    const before = this.#entry
    const claims = await this.#check('uploads')
    if (claims === undefined) return
    if (before.number === 0 && before.next === undefined && (await this.#hasForeignObjects())) return this.#superseded()
    if (this.#entry !== before) return
    if (before.next === undefined) {
      const nodes = this.#ofMembers({ ...before.nodes, ...before.waiting, ...this.#self })
      await this.#change({ waiting: {}, next: { token: machine.randomBytes(16).toString('hex'), nodes } })
    }
    const { number, next } = this.#entry
    if (next === undefined || number !== before.number) return
    // If a rival was faster, the next check finds its claim.
    if (!(await binding.use('uploads', (tasks) => tasks.claimOwner(number + 1, next.token)))) return
    while (this.#entry.next?.token === next.token)
      await this.#change({ number: number + 1, nodes: next.nodes, next: undefined })
    this.#noteGrant()
    await binding.use('deletions', (tasks) => tasks.removeOwners(claims.slice(0, -CLAIMS_KEPT)))
  }

  /** Whether another copy of the cluster has uploaded objects. This detects a copy that runs an earlier release, which makes no claims. */
  async #hasForeignObjects(): Promise<boolean> {
    const { binding, metadata } = this.#parts
    let from: string | undefined
    do {
      const { objects, next } = await binding.use('uploads', (tasks) => tasks.list('', from))
      await metadata.refresh()
      if (objects.some((object) => isForeign(this.#parts, object))) return true
      from = next
    } while (from !== undefined)
    return false
  }

  /** Fences all other copies of the cluster, runs `repair`, and only then lets this copy write. If it is already the owner, it only repairs. */
  async takeOver(repair: () => Promise<void>): Promise<void> {
    const { machine, binding } = this.#parts
    await this.#identify()
    if (this.mayWrite && (await this.#check('uploads')) !== undefined) return repair()
    const token = machine.randomBytes(16).toString('hex')
    let number = 0
    for (let isClaimed = false; ;) {
      const highest = (await binding.use('uploads', (tasks) => tasks.owners())).at(-1) ?? 0
      // A successful claim is not enough: the owner may be at a higher number already, and have deleted its old claim for this number.
      if (isClaimed && highest === number) break
      // Skip the number of any claim that this cluster has in progress.
      number = Math.max(highest, this.#entry.number + 1) + 1
      isClaimed = await binding.use('uploads', (tasks) => tasks.claimOwner(number, token))
    }
    await repair()
    while (this.#entry.number < number)
      await this.#change({ number, nodes: this.#self, next: undefined, wasTakenOver: true })
  }

  #ofMembers(nodes: Incarnations): Incarnations {
    return Object.fromEntries(Object.entries(nodes).filter(([id]) => this.#parts.catalog.nodes.has(Number(id))))
  }

  /** Updates the entry. Has no effect if another change to the entry commits first. */
  #change(fields: { [Field in keyof OwnerEntry]?: OwnerEntry[Field] | undefined }): Promise<boolean> {
    const { metadata } = this.#parts
    const entry = Object.entries({ ...this.#entry, ...fields }).filter(([, value]) => value !== undefined)
    const version = metadata.registers.versionOf(OWNER_KEY)
    return metadata.change({ expected: [[OWNER_KEY, version]], set: [[OWNER_KEY, Object.fromEntries(entry)]] })
  }

  close(): void {
    this.#isClosed = true
  }
}
