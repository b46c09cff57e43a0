import type { Cell } from './cell.js'

const SLOTS_MAX = 0x7fff_ffff

/**
 * One thread's actors, by slot and `life`. Slots are reused. `life` starts at a random value and is incremented for each actor, so that an
 * address from an earlier thread with the same thread number matches no actor.
 */
export class CellTable {
  #cells: (Cell | undefined)[] = []
  #free: number[] = []
  #life: number
  /** Actors that were restarted here after their thread ended. They keep their old address, so other actors may be using their slots. */
  readonly #adopted = new Map<string, Cell>()
  count = 0

  constructor(random: number) {
    this.#life = Math.floor(random * SLOTS_MAX)
  }

  /** Allocates the slot and `life` for a new actor. */
  allocate(): { slot: number; life: number } {
    this.#life = this.#life === SLOTS_MAX ? 1 : this.#life + 1
    const slot = this.#free.pop() ?? this.#cells.length
    if (slot === this.#cells.length) this.#cells.push(undefined)
    return { slot, life: this.#life }
  }

  put(cell: Cell): void {
    this.#cells[cell.slot] = cell
    this.count++
  }

  adopt(cell: Cell): void {
    this.#adopted.set(keyOf(cell.slot, cell.life), cell)
    this.count++
  }

  find(slot: number, life: number): Cell | undefined {
    const cell = this.#cells[slot]
    if (cell !== undefined && cell.life === life) return cell
    return this.#adopted.size === 0 ? undefined : this.#adopted.get(keyOf(slot, life))
  }

  remove(cell: Cell): void {
    this.count--
    if (this.#adopted.size > 0 && this.#adopted.delete(keyOf(cell.slot, cell.life))) return
    this.#cells[cell.slot] = undefined
    this.#free.push(cell.slot)
  }

  *[Symbol.iterator](): Generator<Cell> {
    for (const cell of this.#cells) if (cell !== undefined) yield cell
    yield* this.#adopted.values()
  }
}

function keyOf(slot: number, life: number): string {
  return `${slot}.${life}`
}
