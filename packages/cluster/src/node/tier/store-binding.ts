// Binds a node to its cluster's store: checks the prefix at startup, claims it, and activates the tier once all members use it.

import { decodeError, type Remote, remoteOf, systemErrorCode, WalrusError } from '@walrus-log/core'
import type { TierTasks } from '@walrus-log/store/internal/tier/tier-tasks.js'
import type { Metadata } from '../../controller/metadata.js'
import { type NodeMachine, pause, type TierThread } from '../../machine.js'
import { type Catalog, nodeKey, STORE_KEY, type StoreEntry } from '../../metadata/catalog.js'
import type { NodeMembership } from '../membership/membership.js'
import { isStoreOf, storeNeeded } from '../membership/node-admission.js'
import type { FilledNodeOptions } from '../options.js'

export type StoreActivity = 'uploads' | 'reads' | 'deletions'

/** How long a node that already knows its store waits for it at startup. */
const START_MS = 3000
/** These faults come from the node's settings, so retrying does not help. */
const WRONG_SETTINGS = ['credentials', 'permission', 'bucket', 'region']

/** Invariant: no object is written, read or deleted before this incarnation has seen the cluster's claim in the prefix. */
export class StoreBinding {
  readonly thread: TierThread
  /** Use this directly only for tasks that do not access the store. */
  readonly tasks: Remote<TierTasks>
  readonly #machine: NodeMachine
  readonly #options: FilledNodeOptions
  readonly #membership: NodeMembership
  readonly #failing = new Set<StoreActivity>()
  #verified: Promise<void> | undefined
  #isActivating = false
  #awaited = ''
  #isClosed = false

  constructor(machine: NodeMachine, options: FilledNodeOptions, membership: NodeMembership, thread: TierThread) {
    this.#machine = machine
    this.#options = options
    this.#membership = membership
    this.thread = thread
    this.tasks = remoteOf(async (name, args) => {
      if (this.#isClosed) throw new WalrusError('CLOSED', 'this node is closing; try another node')
      const answer = await thread.run(['call', 0, name, args])
      if (answer[0] === 'failure') throw decodeError(answer[2])
      return answer[2]
    })
  }

  /** Rejects if the node cannot use this store. `join` makes the node a member of its cluster. */
  async start(join: () => Promise<void>): Promise<void> {
    await this.#bind(join)
    // A backup of this folder reads the node's address from `node.json`. A node without peers would not otherwise store its address there.
    const { node, generation, places } = this.#membership.identity
    if (Object.keys(places).every((id) => Number(id) === node))
      this.#membership.remember({ places: { [node]: { generation, ...this.#membership.at! } } })
  }

  async #bind(join: () => Promise<void>): Promise<void> {
    const { identity } = this.#membership
    const { url, endpoint } = this.thread
    if (identity.cluster !== '' && identity.store?.url === url && identity.store.endpoint === endpoint) {
      const verified = this.#verify().catch((error) => {
        if (systemErrorCode(error) !== 'STORE_UNAVAILABLE' || WRONG_SETTINGS.includes(error.fault)) throw error
        this.#report('reads', error)
      })
      await Promise.race([verified, pause(this.#machine, START_MS)])
      return join()
    }
    this.#note(await this.tasks.identify())
    await join().catch(async (error) => {
      if (error.field !== 'store' || this.#membership.identity.store !== undefined) throw error
      // The cluster may have claimed the prefix a moment ago, so read the claim again and retry the join.
      this.#note(await this.tasks.identify())
      await join()
    })
    const { cluster, store } = this.#membership.identity
    const wanted = `${cluster}.${this.#machine.randomBytes(8).toString('hex')}`
    this.#note(store?.id ?? (await this.tasks.claim(wanted)))
    this.#verified = Promise.resolve()
  }

  /** Records the prefix's claim in `node.json`. Throws if the node must not use that prefix. */
  #note(id: string | undefined): void {
    const { cluster, store } = this.#membership.identity
    const { url, endpoint } = this.thread
    if (store?.isActive && id !== store.id) throw refused(storeNeeded(this.#options.nodeId, store.url))
    const isJoining = cluster === '' && !this.#membership.mayFound
    if (id !== undefined && !isJoining && !isStoreOf(id, cluster))
      throw refused(
        `${url} belongs to another cluster; give this one an empty prefix, or join that one with --join. If this node is a member of it, mount its disk`,
      )
    this.#membership.remember({
      store: id === undefined ? undefined : { id, url, endpoint, isActive: store?.isActive === true },
    })
  }

  #verify(): Promise<void> {
    this.#verified ??= this.tasks.identify().then(
      (id) => {
        if (id === this.id) return
        const message = `${this.thread.url} no longer has this cluster's object 'cluster'; restore the prefix's objects, or start the node with the store that has them`
        this.#membership.end(refused(message))
        throw refused(message)
      },
      (error) => {
        this.#verified = undefined
        throw error
      },
    )
    return this.#verified
  }

  get id(): string | undefined {
    return this.#membership.identity.store?.id
  }

  get generation(): number {
    return this.#membership.identity.generation
  }

  isFailing(activity: StoreActivity): boolean {
    return this.#failing.has(activity)
  }

  /** Runs work that needs the store. Logs one line when an activity starts failing, and one when it recovers. */
  async use<Result>(activity: StoreActivity, work: (tasks: Remote<TierTasks>) => Promise<Result>): Promise<Result> {
    try {
      await this.#verify()
      const result = await work(this.tasks)
      this.#report(activity, undefined)
      return result
    } catch (error) {
      if (systemErrorCode(error) === 'STORE_UNAVAILABLE') this.#report(activity, error as Error)
      throw error
    }
  }

  #report(activity: StoreActivity, error: Error | undefined): void {
    if (this.#isClosed || this.#failing.has(activity) === (error !== undefined)) return
    if (error === undefined) this.#failing.delete(activity)
    else this.#failing.add(activity)
    this.#options.onEvent?.({ type: 'store-failed', activity, message: error?.message ?? null })
  }

  /** Call with each heartbeat, once the node has registered. */
  beat(catalog: Catalog, metadata: Metadata): void {
    const { store } = this.#membership.identity
    if (store === undefined || store.isActive || this.#isActivating) return
    if (catalog.store !== undefined) return this.#noteActive(catalog)
    const lacking = [...catalog.nodes].flatMap(([node, entry]) => (entry.store === store.id ? [] : [node]))
    if (lacking.length > 0 && lacking.join() !== this.#awaited)
      this.#options.onEvent?.({ type: 'store-waiting', url: store.url, nodes: lacking })
    this.#awaited = lacking.join()
    if (lacking.length > 0) return
    // Guard on every member's entry. If a member restarts without the store, either this change fails or the member sees it first.
    const members = [...catalog.nodes.keys()].map(nodeKey)
    const expected = members.map((key): [string, number] => [key, metadata.registers.versionOf(key)])
    const entry: StoreEntry = { id: store.id, url: store.url }
    this.#isActivating = true
    void metadata
      .change({ expected: [...expected, [STORE_KEY, 0]], set: [[STORE_KEY, entry]] })
      .catch(() => {})
      .finally(() => {
        this.#isActivating = false
      })
  }

  /** From now on the node starts only with this store. */
  #noteActive(catalog: Catalog): void {
    const { store } = this.#membership.identity
    if (store === undefined || store.isActive || catalog.store?.id !== store.id) return
    try {
      this.#membership.remember({ store: { ...store, isActive: true } })
    } catch {
      // The write failed. The next heartbeat retries, and the other nodes would refuse this one without its store anyway.
      return void this.#membership.assume({ store })
    }
    this.#options.onEvent?.({ type: 'store-active', url: store.url })
  }

  close(): Promise<void> {
    this.#isClosed = true
    return this.thread.close()
  }
}

const refused = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'store' })
