import { type Machine, pause } from '#cluster/machine.js'
import { LineLog } from '../../../command/dist/output/line-log.js'

const POLL_MS = 100
/** Small, so that even a short story overflows the buffer. */
const LINES_MAX = 2

/** The log output of one node incarnation. Writes fail while the node's disk is full, and block while the output is not being read. */
export class SimulatedLog {
  readonly #machine: Machine
  readonly #log: LineLog
  #logged = 0
  /** Lines that were written or reported as lost. */
  #counted = 0

  constructor(node: { id: number; isUnread: boolean; disk: { bytesFree: number } }, machine: Machine) {
    const take = (bytes: Buffer): NodeJS.ErrnoException | null => {
      if (node.isUnread) return { code: 'EAGAIN' } as NodeJS.ErrnoException
      if (node.disk.bytesFree <= 0) return Object.assign(new Error('its log finds no room'), { code: 'ENOSPC' })
      const lines = bytes.toString().trimEnd().split('\n')
      if (lines[0].startsWith('lost ')) this.#counted += Number(lines.shift()!.slice('lost '.length))
      if (lines.length > LINES_MAX)
        throw new Error(`node ${node.id} has buffered ${lines.length} log lines, which is over the limit`)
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
    this.#logged++
    this.#log.line(text)
  }

  /** Resolves once every line is written or reported as lost. Keeps logging, because losses are reported only along with the next line. */
  async requireCounted(): Promise<void> {
    while (this.#counted !== this.#logged) {
      this.line('all is well')
      await pause(this.#machine, POLL_MS)
    }
  }
}
