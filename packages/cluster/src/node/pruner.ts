// Removes the registers that the cluster no longer needs. Every node checks its own copy; of two identical changes, only one takes effect.

import { minOf, pushAll } from '@walrus-log/core'
import { type DeletedEntry, nodeKey, PRUNED_KEY, type PrunedEntry } from '../metadata/catalog.js'
import { deletedRegisters, guardsOf, nameTraces, pruneChain, pruningMarkOf, tokenTraces } from '../metadata/pruning.js'
import type { NodePhase, Part, PartDependencies } from './part.js'

export type PrunerOptions = PartDependencies<'metadata' | 'catalog' | 'peers' | 'tasks'>

/** The number of heartbeats between checks (about a minute). */
const CHECK_BEATS = 80
/** The number of checks in about an hour, which outlasts any call that creates a token and lets nodes remove a deleted topic's files. */
const TOKEN_CHECKS = 60
/** Anything but deleted topics is pruned only once this many registers are prunable. */
const PRUNABLE_MIN = 10_000
/** The maximum number of keys dropped at once, so that the Raft entry stays below 1 MiB. */
const KEYS_MAX = 1000
/** The minimum number of names worth pruning. Once any are pruned, every new topic's id has a numeric suffix, as in `trips~1`. */
const NAME_TRACES_MIN = 3000

export class Pruner implements Part {
  readonly #options: PrunerOptions
  #beatsLeft = 0
  #checks = 0
  /** The version of the registers one period ago and two periods ago. A period is `TOKEN_CHECKS` checks. */
  #versions = { recent: 0, settled: 0 }

  constructor(options: PrunerOptions) {
    this.#options = options
  }

  dropDeleted(): void {
    this.#wake()
  }

  tick(phase: NodePhase): void {
    const { tasks, peers } = this.#options
    if (phase === 'serving' && peers.isWell) tasks.run('pruning the metadata', () => this.beat())
  }

  #wake(): void {
    this.#beatsLeft = 0
  }

  async beat(): Promise<void> {
    const { metadata, catalog } = this.#options
    if (--this.#beatsLeft > 0 || !this.#isPossible) return
    this.#beatsLeft = this.#sooner(CHECK_BEATS)
    if (this.#checks++ % this.#sooner(TOKEN_CHECKS) === 0)
      this.#versions = { recent: metadata.registers.version, settled: this.#versions.recent }
    if (!(await this.#drop(deletedRegisters(metadata.registers, catalog), new Map(), false))) return this.#wake()

    const { registers } = metadata
    const { settled } = this.#versions
    // Each member writes its register once a minute, which shows that it has seen the earlier deletions.
    const seen = Math.min(settled, minOf([...catalog.nodes.keys()].map((id) => registers.versionOf(nodeKey(id)))))
    const names = nameTraces(registers, catalog, seen)
    const keys = [...(names.length >= this.#sooner(NAME_TRACES_MIN) ? names : []), ...tokenTraces(registers, settled)]
    const marks = new Map<string, [string, unknown]>()
    for (const [partition, chain] of catalog.chains) {
      const { drop, base } = pruneChain(partition, chain, catalog.trimmed(partition))
      for (const key of drop) keys.push(key)
      if (base !== undefined) marks.set(drop[0], pruningMarkOf(registers, partition, base))
    }
    if (keys.length >= this.#sooner(PRUNABLE_MIN) && !(await this.#drop(keys, marks, true))) this.#wake()
  }

  #sooner(count: number): number {
    return this.#options.machine.sooner?.(count) ?? count
  }

  /** Whether all members are up, and have registered since their last start. */
  get #isPossible(): boolean {
    const { catalog, peers } = this.#options
    return [...catalog.nodes].every(
      ([id, { generation }]) => peers.isAlive(id) && peers.places[id]?.generation === generation,
    )
  }

  /** `marks` maps a key to the register that must be set when the key is dropped. Resolves to false if another change conflicts. */
  async #drop(keys: string[], marks: Map<string, [string, unknown]>, isFinal: boolean): Promise<boolean> {
    const { metadata, catalog } = this.#options
    const { registers } = metadata
    const guards = keys.map((key) =>
      guardsOf(key).map((guard): [string, number] => [guard, registers.versionOf(guard)]),
    )
    for (let at = 0, count = catalog.pruned.count; at < keys.length; at += KEYS_MAX) {
      // If another node has pruned in the meantime, these keys may no longer be safe to drop.
      if (!this.#isPossible || catalog.pruned.count !== count) return false
      const drop = keys.slice(at, at + KEYS_MAX)
      const entry: PrunedEntry = { ...catalog.pruned, count: ++count, isFinal: isFinal || catalog.isPruned }
      for (const key of drop.filter((key) => key.startsWith('deleted/'))) {
        const [one, all = one] = [registers.get(key)!.value as DeletedEntry, entry.forgotten]
        entry.forgotten = { count: Math.max(one.count, all.count), untilMs: Math.max(one.untilMs, all.untilMs) }
      }
      const set: [string, unknown][] = [
        [PRUNED_KEY, entry],
        ...drop.flatMap((key) => (marks.has(key) ? [marks.get(key)!] : [])),
      ]
      const read = [...set.map(([key]) => key), ...[...catalog.nodes.keys()].map(nodeKey)]
      const expected = read.map((key): [string, number] => [key, registers.versionOf(key)])
      pushAll(expected, guards.slice(at, at + KEYS_MAX).flat())
      if (!(await metadata.change({ expected, set, drop }))) return false
    }
    return true
  }
}
