/** A value under a key, and how often the keys of its store had changed when it was last set. */
export interface Register {
  value: unknown
  version: number
}

/** Sets several registers at once, if all that is expected holds. */
export interface Change {
  /** The version that a register has; see `Registers.versionOf`. */
  expected?: readonly [key: string, version: number][]
  /** Null takes the register away. */
  set: readonly [key: string, value: unknown][]
  /** Registers that are removed with their versions. An earlier release ignores this: see `pruning.ts`. */
  drop?: readonly string[] | undefined
}

/** The cluster's metadata: versioned registers, ordered by nothing but their changes. Pure: the same changes give the same registers. */
export class Registers {
  readonly #registers = new Map<string, Register>()
  /** Of the last change that took effect. */
  #version = 0

  get(key: string): Register | undefined {
    const register = this.#registers.get(key)
    return register?.value === null ? undefined : register
  }

  get version(): number {
    return this.#version
  }

  /** 0: it was never set, or was dropped. One that was taken away has a version still, so that a change which is repeated does not bring it back. */
  versionOf(key: string): number {
    return this.#registers.get(key)?.version ?? 0
  }

  /** Keys of the registers that are there. */
  *keys(): Generator<string> {
    for (const [key, { value }] of this.#registers) if (value !== null) yield key
  }

  /** Keys of all registers that have a version. */
  everSet(): Iterable<string> {
    return this.#registers.keys()
  }

  /** Applies a change as a whole, or not at all. Returns whether it took effect. */
  apply({ expected = [], set, drop = [] }: Change): boolean {
    if (expected.some(([key, version]) => this.versionOf(key) !== version)) return false
    this.#version++
    for (const [key, value] of set) this.#registers.set(key, { value, version: this.#version })
    for (const key of drop) this.#registers.delete(key)
    return true
  }

  /** All that there is, for `restore`. */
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
