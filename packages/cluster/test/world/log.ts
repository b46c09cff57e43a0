import { type Machine, pause } from '#cluster/machine.js'
import { LineLog } from '../../../command/dist/output/output.js'

const LOOK_MS = 100
/** Few, so that a short story has more. */
const LINES_MAX = 2

/** The log of one life of a node. It cannot be written while the node's disk is full, and has to wait while nobody reads it. */
export class SimulatedLog {
  readonly #machine: Machine
  readonly #log: LineLog
  #told = 0
  /** Lines that were written, or of which the log has said that they are lost. */
  #counted = 0

  constructor(node: { id: number; isUnread: boolean; disk: { bytesFree: number } }, machine: Machine) {
    const take = (bytes: Buffer): NodeJS.ErrnoException | null => {
      if (node.isUnread) return { code: 'EAGAIN' } as NodeJS.ErrnoException
      if (node.disk.bytesFree <= 0) return Object.assign(new Error('its log finds no room'), { code: 'ENOSPC' })
      const lines = bytes.toString().trimEnd().split('\n')
      if (lines[0].startsWith('lost ')) this.#counted += Number(lines.shift()!.slice('lost '.length))
      if (lines.length > LINES_MAX) throw new Error(`node ${node.id} has kept ${lines.length} lines for its log`)
      this.#counted += lines.length
      return null
    }
    this.#machine = machine
    this.#log = new LineLog(0, (count) => `lost ${count}`, undefined, {
      linesMax: LINES_MAX,
      after: machine.after,
      write: (_file, bytes, done) => machine.soon(() => done(take(bytes), bytes.length)),
    })
  }

  line(text: string): void {
    this.#told++
    this.#log.line(text)
  }

  /** Resolves when each line is written, or counted as lost; the log says that with its next line. */
  async requireCounted(): Promise<void> {
    while (this.#counted !== this.#told) {
      this.line('all is well')
      await pause(this.#machine, LOOK_MS)
    }
  }
}
