/** A value, and the version of the store when the value was last set. */
export interface Register {
  value: unknown
  version: number
}

/** An atomic compare-and-set of several registers. */
export interface RegisterChange {
  /** The version that each register must have; see `Registers.versionOf`. */
  expected?: readonly [key: string, version: number][]
  /** A null value clears the register, but leaves its version. */
  set: readonly [key: string, value: unknown][]
  /** Registers to remove together with their versions. See `pruning.ts`. */
  drop?: readonly string[] | undefined
}

/** The cluster's metadata, as versioned registers. Deterministic: the same sequence of changes yields the same registers. */
export class Registers {
  readonly #registers = new Map<string, Register>()
  /** Incremented by each change that takes effect. */
  #version = 0

  get(key: string): Register | undefined {
    const register = this.#registers.get(key)
    return register?.value === null ? undefined : register
  }

  get version(): number {
    return this.#version
  }

  /** Returns 0 if the key was never set, or was dropped. A cleared register keeps a version, so that a repeated change cannot restore it. */
  versionOf(key: string): number {
    return this.#registers.get(key)?.version ?? 0
  }

  /** The keys of the registers that have a value. */
  *keys(): Generator<string> {
    for (const [key, { value }] of this.#registers) if (value !== null) yield key
  }

  /** Keys of all registers that have a version. */
  everSet(): Iterable<string> {
    return this.#registers.keys()
  }

  /** Applies a change atomically. Returns whether it took effect. */
  apply({ expected = [], set, drop = [] }: RegisterChange): boolean {
    if (expected.some(([key, version]) => this.versionOf(key) !== version)) return false
    this.#version++
    for (const [key, value] of set) this.#registers.set(key, { value, version: this.#version })
    for (const key of drop) this.#registers.delete(key)
    return true
  }

  /** The complete state, for `restore`. */
  state(): RegistersState {
    const registers = [...this.#registers].map(([key, { value, version }]): StoredRegister => [key, value, version])
    return { version: this.#version, registers }
  }

  restore({ version, registers }: RegistersState): void {
    this.#version = version
    this.#registers.clear()
    for (const [key, value, registerVersion] of registers) this.#registers.set(key, { value, version: registerVersion })
  }
}

type StoredRegister = [key: string, value: unknown, version: number]

export interface RegistersState {
  version: number
  registers: StoredRegister[]
}
