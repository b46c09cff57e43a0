import type { Owner } from '../../../core/test/support/virtual-clock.js'

/** One life of a node's further data thread: it owns timers, sockets and files, and ends or hangs without its program. */
export class ProgramThread<Program extends Owner = Owner> implements Owner {
  readonly program: Program
  /** As the node counts its data threads. */
  readonly number: number
  /** As the actor system counts its threads. */
  readonly actorThread: number
  hasEnded = false
  isHanging = false

  constructor(program: Program, number: number, actorThread: number) {
    this.program = program
    this.number = number
    this.actorThread = actorThread
  }

  get host(): number {
    return this.program.host
  }

  get isOver(): boolean {
    return this.hasEnded || this.program.isOver
  }

  get isStopped(): boolean {
    return this.isHanging || this.program.isStopped
  }
}
