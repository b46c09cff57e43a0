// Shows that this node's metadata is current, usually in one round trip between main threads. `Metadata.refresh` needs several, through the
// Raft leader and the peers' threads.
//
// An entry is committed only after a majority of the voters has sent a message while the entry was in its log: the leader its copies, and the
// followers their acknowledgements. All such messages leave through the main thread. So if a majority says that its log ended at or before this
// node's last applied entry when it last sent one, no node had applied a later entry. The next entry may change the voters, but only by one,
// so its majority still overlaps this one. A sole voter commits without a message, so each voter also counts what it has applied. In any other
// case, the answer is a refresh.

import type { Timer } from '@walrus-log/core'
import type { PartDependencies } from '../part.js'

/** How long the voters have before a refresh starts beside their round. */
const ROUND_MS = 50

export class QuorumRead {
  readonly #options: PartDependencies<'metadata' | 'links' | 'majority'>
  /** The end of the peer's log when it last sent a message, since this node started. */
  #sentIndex: number | undefined
  /** The last entry that was applied while it ended the peer's log, and the voters as of that entry. */
  #settled: { index: number; voters: number[] } | undefined
  #running: Promise<void> | undefined
  #next: Promise<void> | undefined

  constructor(options: PartDependencies<'metadata' | 'links' | 'majority'>) {
    this.#options = options
  }

  readonly methods = { raftEnd: () => this.#end() }

  /** Call before the peer's messages are sent. */
  onSending(lastIndex: number): void {
    this.#sentIndex = lastIndex
  }

  onSettled(index: number, voters: number[]): void {
    this.#settled = { index, voters }
  }

  /** Null while this node does not know what it has sent before it was restarted. */
  #end(): number | null {
    if (this.#sentIndex === undefined && this.#settled === undefined) return null
    return Math.max(this.#sentIndex ?? 0, this.#options.metadata.applied)
  }

  /** Like `Metadata.refresh`. Rejects once the majority is missing. A round proves nothing for a later call, so those calls share the next. */
  refresh(): Promise<void> {
    if (this.#running === undefined) return this.#next ?? this.#begin()
    this.#next ??= this.#running.then(this.#begin, this.#begin)
    return this.#next
  }

  readonly #begin = (): Promise<void> => {
    this.#next = undefined
    this.#running = new Promise<void>((resolve, reject) => this.#ask(resolve, reject)).finally(() => {
      this.#running = undefined
    })
    return this.#running
  }

  #ask(resolve: () => void, reject: (error: unknown) => void): void {
    const { machine, node, metadata, links, majority } = this.#options
    const refresh = (): void => void metadata.refresh(majority.signal).then(resolve, reject)
    const { index, voters } = this.#settled ?? { index: -1, voters: [] }
    if (this.#end() !== index) return refresh()
    const needed = (voters.length >> 1) + 1 - Number(voters.includes(node))
    const others = voters.filter((id) => id !== node && links.isConnected(id)).slice(0, needed)
    if (others.length < needed) return refresh()
    if (needed === 0) return resolve()
    const silent = new Set(others)
    let timer: Timer | undefined
    const giveUp = (): void => {
      if (timer === undefined) return
      timer.cancel()
      timer = undefined
      // Ask the others first next time.
      voters.sort((one, other) => Number(silent.has(one)) - Number(silent.has(other)))
      refresh()
    }
    timer = machine.after(ROUND_MS, giveUp)
    for (const id of others) {
      const onEnd = (end: number | null): void => {
        if (end === null || end > index) return giveUp()
        silent.delete(id)
        if (silent.size > 0) return
        timer?.cancel()
        resolve()
      }
      links.to(id).raftEnd().then(onEnd, giveUp)
    }
  }
}
