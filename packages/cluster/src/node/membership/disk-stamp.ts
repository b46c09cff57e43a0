// Detects an outdated copy of this node's directory. The node increments a stamp, first in `node.json` and then in its register, so a
// directory with a lower stamp than the register is stale. `node-admission.ts` refuses it.

import { type NodeEntry, nodeKey } from '../../metadata/catalog.js'
import type { NodePhase, Part, PartDependencies } from '../part.js'

/** Heartbeats between stamp increments (about a minute). A disk snapshot taken since the last increment is not detected as stale. */
const RAISE_BEATS = 80

type DiskStampOptions = PartDependencies<'membership' | 'metadata' | 'catalog' | 'peers' | 'tasks'>

export class DiskStamp implements Part {
  readonly #options: DiskStampOptions
  #beatsLeft = RAISE_BEATS

  constructor(options: DiskStampOptions) {
    this.#options = options
  }

  /** Returns the stamp for the register. If the disk is full, the stamp stays unchanged. */
  raiseOnDisk(): number | undefined {
    const { node, stamp = 0 } = this.#options.membership.identity
    const registered = this.#options.catalog.nodes.get(node)?.stamp
    const next = Math.max(stamp, registered ?? 0) + 1
    try {
      this.#options.membership.remember({ stamp: next })
      return next
    } catch {
      return registered
    }
  }

  /** Call when another process uses this node's id. The next tick raises the stamp, which exposes that process as a copy. */
  wake(): void {
    this.#beatsLeft = 0
  }

  tick(phase: NodePhase): void {
    const { tasks, peers } = this.#options
    if (phase === 'serving' && peers.isWell) tasks.run('stamping the disk', () => this.#beat())
  }

  async #beat(): Promise<void> {
    if (--this.#beatsLeft > 0) return
    this.#beatsLeft = RAISE_BEATS
    await this.raise()
  }

  /** Raises the stamp, and sets these fields of the register in the same change. */
  async raise(fields: Partial<NodeEntry> = {}): Promise<void> {
    const { node, generation } = this.#options.membership.identity
    const key = nodeKey(node)
    const stamp = this.raiseOnDisk()
    for (let isDone = false; !isDone;) {
      const entry = this.#options.catalog.nodes.get(node)
      if (entry?.generation !== generation) return
      const raised = stamp !== undefined && { stamp: Math.max(stamp, entry.stamp ?? 0) }
      const expected: [string, number][] = [[key, this.#options.metadata.registers.versionOf(key)]]
      isDone = await this.#options.metadata.change({ expected, set: [[key, { ...entry, ...fields, ...raised }]] })
    }
  }
}
